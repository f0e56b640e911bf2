import type { ResponseOf } from '@sluice/contracts'
import { useState } from 'preact/hooks'
import { ApiFailure, at, request } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'
import { type Column, Table } from '../parts/table.js'
import { type OperationId, useMay } from '../permissions.js'
import { count, moment } from '../text.js'
import { useResponse } from '../use-response.js'

type Page = ResponseOf<'listScheduled'>
type Waiting = Page['messages'][number]

const SHOWN_MAX = 50
const SCHEDULES_MAX = 200
const VALUE_LENGTH_MAX = 100

const COLUMNS: readonly Column<Waiting>[] = [
  { name: 'Deliver at', cell: ({ deliver_at }) => moment(deliver_at) },
  {
    name: 'Id',
    isName: true,
    cell: ({ schedule_id, dedup_key }) => schedule_id ?? (dedup_key && `key:${dedup_key}`),
  },
  { name: 'Repeats', cell: ({ cron, time_zone }) => (cron === undefined ? '' : `${cron} (${time_zone!})`) },
  { name: 'Key', cell: ({ key }) => key },
  {
    name: 'Value',
    cell: ({ message = '(binary)' }) => (
      <code class="wraps">
        {message.length > VALUE_LENGTH_MAX ? `${message.slice(0, VALUE_LENGTH_MAX)}…` : message}
      </code>
    ),
  },
]

const OVERLAP: Column<Waiting> = {
  name: 'Overlap',
  cell: ({ cron, group, awaited_groups, unmatched }) => {
    if (unmatched === true) return <strong>Skip: no filter matches</strong>
    if (awaited_groups === undefined) return cron && 'Allow'
    if (awaited_groups.length > 0) return `Skip: waits for ${awaited_groups.join(', ')}`
    return <strong>Skip: {group === undefined ? 'no group exists' : `group ${group} does not exist`}</strong>
  },
}

const SET_BY: Column<Waiting> = {
  name: 'Set by',
  cell: ({ set_by }) => {
    const { name, status = 'active' } = set_by ?? {}
    return status === 'active' ? (
      name
    ) : (
      <strong>
        {name} ({status})
      </strong>
    )
  },
}

interface RowAction {
  readonly label: string
  readonly operation: OperationId
  readonly verb: string
  readonly effect: string
  readonly isDangerous: boolean
  readonly run: (topic: string, id: string) => Promise<string>
}

const MESSAGE_ACTIONS: readonly RowAction[] = [
  {
    label: 'Cancel delivery',
    operation: 'cancelScheduled',
    verb: 'Remove',
    effect: 'The message will not be delivered.',
    isDangerous: true,
    run: (topic, id) => remove(at('topics', topic, 'scheduled', id)),
  },
]

const SCHEDULE_ACTIONS: readonly RowAction[] = [
  {
    label: 'Run now',
    operation: 'runSchedule',
    verb: 'Run',
    effect: 'Its message is published now, and its next tick does not change.',
    isDangerous: false,
    run: runNow,
  },
  {
    label: 'Delete schedule',
    operation: 'deleteSchedule',
    verb: 'Remove',
    effect: 'It will publish no more messages.',
    isDangerous: true,
    run: (topic, id) => remove(at('topics', topic, 'schedules', id)),
  },
]

type Asked = RowAction & { readonly id: string }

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
  // The dialog is outside the table, so that its outcome stays visible after the row is gone.
  const [asked, setAsked] = useState<Asked>()
  return (
    <>
      {data !== undefined && data.count > 0 && (
        <List topic={topic} page={{ ...data, messages: [...data.messages, ...later] }} onAsk={setAsked} />
      )}
      {asked && (
        <Confirmation
          label={asked.label}
          isDangerous={asked.isDangerous}
          question={
            <p>
              {asked.verb} <strong>{asked.id}</strong>? {asked.effect}
            </p>
          }
          run={() => asked.run(topic, asked.id).finally(reload).finally(all.reload)}
          onClose={() => setAsked(undefined)}
        />
      )}
    </>
  )
}

interface ListParts {
  readonly topic: string
  readonly page: Page
  readonly onAsk: (asked: Asked) => void
}

function List({ topic, page, onAsk }: ListParts) {
  const may = useMay()
  const actionsOf = ({ schedule_id, cron }: Waiting): readonly RowAction[] =>
    (cron === undefined ? MESSAGE_ACTIONS : SCHEDULE_ACTIONS).filter(
      ({ operation }) => schedule_id !== undefined && may(operation, topic),
    )
  const actions: Column<Waiting> = {
    name: 'Actions',
    cell: (waiting) =>
      actionsOf(waiting).map((action) => (
        <button
          key={action.label}
          type="button"
          class={action.isDangerous ? 'dangerous' : ''}
          onClick={() => onAsk({ ...action, id: waiting.schedule_id! })}
        >
          {action.label}
        </button>
      )),
  }
  const more =
    page.count > page.messages.length
      ? `, of which ${page.messages.length} are shown: the earliest, and then the schedules`
      : ''
  return (
    <section>
      <h2>Scheduled</h2>
      <Table
        caption={`${count(page.count)} delayed or scheduled${more}`}
        columns={[
          ...COLUMNS,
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

async function remove(path: string): Promise<string> {
  return (await request<{ readonly message: string }>('DELETE', path)).message
}

async function runNow(topic: string, id: string): Promise<string> {
  const path = at('topics', topic, 'schedules', id, 'run')
  const { partition, offset, timestamp, skipped, reason } = await request<ResponseOf<'runSchedule'>>(
    'POST',
    path,
  )
  const job = `${partition}:${offset}:${timestamp}`
  if (!skipped) return `Published job ${job}.`
  throw new ApiFailure('NOT_APPLIED', `Nothing was published, because ${reason!}.`)
}
