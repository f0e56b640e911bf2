import type { ResponseOf } from '@sluice/contracts'
import type { ComponentChildren } from 'preact'
import { at } from '../api.js'
import { type Column, Table } from '../parts/table.js'
import { optionsOf, overlapOf, previewOf, repeatOf, setterOf } from '../schedules/schedule-facts.js'
import { useScheduledActions } from '../schedules/scheduled-actions.js'
import { count, counted, moment } from '../text.js'
import { useResponse } from '../use-response.js'

type Page = ResponseOf<'listScheduled'>
type Waiting = Page['messages'][number]

const SHOWN_MAX = 50
const SCHEDULES_MAX = 200

const COLUMNS: readonly Column<Waiting>[] = [
  {
    name: 'Deliver at',
    cell: ({ deliver_at, state = 'active' }) => (state === 'active' ? moment(deliver_at) : state),
  },
  {
    name: 'Id',
    isName: true,
    cell: ({ schedule_id, dedup_key }) => schedule_id ?? (dedup_key && `key:${dedup_key}`),
  },
  { name: 'Repeats', cell: repeatOf },
  { name: 'Key', cell: ({ key }) => key },
  { name: 'Options', cell: optionsOf },
  { name: 'Value', cell: (waiting) => <code class="wraps">{previewOf(waiting)}</code> },
]
const OVERLAP: Column<Waiting> = { name: 'Overlap', cell: overlapOf }
const SET_BY: Column<Waiting> = { name: 'Set by', cell: setterOf }

/** Lists a topic's earliest delayed messages and schedules. It is hidden if there are none. */
export function Scheduled({ topic }: { readonly topic: string }) {
  const { data, reload } = useResponse<Page>(`${at('topics', topic)}/scheduled?limit=${SHOWN_MAX}`, 5000)
  // Many delayed messages can be due before a schedule's next tick.
  const isPartial = data !== undefined && data.count > data.messages.length
  const all = useResponse<ResponseOf<'listSchedules'>>(
    isPartial ? `${at('topics', topic)}/schedules?limit=${SCHEDULES_MAX}` : undefined,
    15_000,
  )
  const listed = new Set(data?.messages.map(({ cron, schedule_id }) => cron && schedule_id))
  const later = all.data?.schedules.filter(({ schedule_id }) => !listed.has(schedule_id)) ?? []
  const { buttonsOf, dialog } = useScheduledActions(() => {
    reload()
    all.reload()
  })
  return (
    <>
      {data !== undefined && data.count > 0 && (
        <List
          page={{ ...data, messages: [...data.messages, ...later] }}
          actionsOf={(waiting) => buttonsOf(topic, waiting)}
        />
      )}
      {dialog}
    </>
  )
}

interface ListParts {
  readonly page: Page
  readonly actionsOf: (waiting: Waiting) => readonly ComponentChildren[]
}

function List({ page, actionsOf }: ListParts) {
  const actions: Column<Waiting> = { name: 'Actions', cell: actionsOf }
  const more =
    page.count > page.messages.length
      ? `, of which ${counted(page.messages.length, 'is', 'are')} shown: the earliest, and then the schedules`
      : ''
  return (
    <section>
      <h2>Scheduled</h2>
      <Table
        caption={`${count(page.count)} delayed or scheduled${more}`}
        columns={[
          ...COLUMNS.filter(({ cell }) => page.messages.some((waiting) => Boolean(cell(waiting)))),
          ...(page.messages.some(({ overlap }) => overlap !== undefined) ? [OVERLAP] : []),
          ...(page.messages.some(({ set_by }) => set_by !== undefined) ? [SET_BY] : []),
          ...(page.messages.some((waiting) => actionsOf(waiting).length > 0) ? [actions] : []),
        ]}
        rows={page.messages}
        keyOf={(waiting) =>
          waiting.schedule_id === undefined
            ? page.messages.indexOf(waiting)
            : `${waiting.cron ?? ''}/${waiting.schedule_id}`
        }
        nothing="No message is delayed or scheduled."
      />
    </section>
  )
}
