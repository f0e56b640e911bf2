import type { ResponseOf } from '@sluice/contracts'
import { useState } from 'preact/hooks'
import { at, request } from '../api.js'
import { Confirmation } from '../parts/confirmation.js'
import { type Column, Table } from '../parts/table.js'
import { Allowed } from '../permissions.js'
import { count, moment } from '../text.js'
import { useResponse } from '../use-response.js'

type Page = ResponseOf<'listScheduled'>
type Waiting = Page['messages'][number]

const SHOWN_MAX = 50
const VALUE_LENGTH_MAX = 100

const COLUMNS: readonly Column<Waiting>[] = [
  { name: 'Deliver at', cell: ({ deliver_at }) => moment(deliver_at) },
  { name: 'Id', cell: ({ schedule_id }) => schedule_id },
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

/** Lists a topic's earliest delayed messages and schedules. It is hidden if there are none. */
export function Scheduled({ topic }: { readonly topic: string }) {
  const { data, reload } = useResponse<Page>(`${at('topics', topic)}/scheduled?limit=${SHOWN_MAX}`, 5000)
  // The dialog is outside the table, so that its outcome stays visible after the row is gone.
  const [removing, setRemoving] = useState<Waiting>()
  return (
    <>
      {data !== undefined && data.count > 0 && <List topic={topic} page={data} onRemove={setRemoving} />}
      {removing && (
        <Remove topic={topic} waiting={removing} onDone={reload} onClose={() => setRemoving(undefined)} />
      )}
    </>
  )
}

function List({
  topic,
  page,
  onRemove,
}: {
  readonly topic: string
  readonly page: Page
  readonly onRemove: (waiting: Waiting) => void
}) {
  const action: Column<Waiting> = {
    name: 'Action',
    cell: (waiting) =>
      waiting.schedule_id !== undefined && (
        <Allowed to={waiting.cron === undefined ? 'cancelScheduled' : 'deleteSchedule'} topic={topic}>
          <button type="button" class="dangerous" onClick={() => onRemove(waiting)}>
            {labelOf(waiting)}
          </button>
        </Allowed>
      ),
  }
  const more =
    page.count > page.messages.length ? `, of which the earliest ${page.messages.length} are shown` : ''
  return (
    <section>
      <h2>Scheduled</h2>
      <Table
        caption={`${count(page.count)} waiting${more}`}
        columns={[
          ...COLUMNS,
          ...(page.messages.some(({ set_by }) => set_by !== undefined) ? [SET_BY] : []),
          action,
        ]}
        rows={page.messages}
        keyOf={(waiting) =>
          waiting.schedule_id === undefined
            ? page.messages.indexOf(waiting)
            : `${waiting.cron ?? ''}/${waiting.schedule_id}`
        }
        nothing="No message is waiting."
      />
    </section>
  )
}

interface RemoveParts {
  readonly topic: string
  readonly waiting: Waiting
  readonly onDone: () => void
  readonly onClose: () => void
}

function Remove({ topic, waiting, onDone, onClose }: RemoveParts) {
  const { schedule_id: id, cron } = waiting
  const path = at('topics', topic, cron === undefined ? 'scheduled' : 'schedules', id!)
  return (
    <Confirmation
      label={labelOf(waiting)}
      isDangerous
      question={
        <p>
          Remove <strong>{id}</strong>?{' '}
          {cron === undefined ? 'The message will not be delivered.' : 'It will publish no more messages.'}
        </p>
      }
      run={async () => (await request<{ readonly message: string }>('DELETE', path).finally(onDone)).message}
      onClose={onClose}
    />
  )
}

function labelOf({ cron }: Waiting): string {
  return cron === undefined ? 'Cancel delivery' : 'Delete schedule'
}
