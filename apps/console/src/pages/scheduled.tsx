import type { ResponseOf } from '@sluice/contracts'
import { at, request } from '../api.js'
import { Action } from '../parts/action.js'
import { type Column, Table } from '../parts/table.js'
import { count, moment } from '../text.js'
import { useResponse } from '../use-response.js'

type Page = ResponseOf<'listScheduled'>
type Waiting = Page['messages'][number]

const SHOWN_MAX = 50
const VALUE_LENGTH_MAX = 200

/** Lists a topic's earliest delayed messages and schedules. It is hidden if there are none, or the user may not read them. */
export function Scheduled({ topic }: { readonly topic: string }) {
  const { data } = useResponse<Page>(`${at('topics', topic)}/scheduled?limit=${SHOWN_MAX}`, 5000)
  if (data === undefined || data.count === 0) return null
  const columns: readonly Column<Waiting>[] = [
    { name: 'Deliver at', cell: ({ deliver_at }) => moment(deliver_at) },
    { name: 'Id', cell: ({ schedule_id }) => schedule_id },
    { name: 'Repeats', cell: ({ cron, time_zone }) => (cron === undefined ? '' : `${cron} (${time_zone!})`) },
    { name: 'Key', cell: ({ key }) => key },
    {
      name: 'Value',
      cell: ({ message = '(binary)' }) =>
        message.length > VALUE_LENGTH_MAX ? `${message.slice(0, VALUE_LENGTH_MAX)}…` : message,
    },
    { name: 'Action', cell: (waiting) => <Remove topic={topic} waiting={waiting} /> },
  ]
  const more =
    data.count > data.messages.length ? `, of which the earliest ${data.messages.length} are shown` : ''
  return (
    <section>
      <h2>Scheduled</h2>
      <Table
        caption={`${count(data.count)} waiting${more}`}
        columns={columns}
        rows={data.messages}
        keyOf={(waiting) =>
          waiting.schedule_id === undefined
            ? data.messages.indexOf(waiting)
            : `${waiting.cron ?? ''}/${waiting.schedule_id}`
        }
        nothing="No message is waiting."
      />
    </section>
  )
}

function Remove({
  topic,
  waiting: { schedule_id: id, cron },
}: {
  readonly topic: string
  readonly waiting: Waiting
}) {
  if (id === undefined) return null
  const [label, list] =
    cron === undefined ? ['Cancel delivery', 'scheduled'] : ['Delete schedule', 'schedules']
  return (
    <Action
      label={label}
      isDangerous
      question={
        <p>
          Remove <strong>{id}</strong>?{' '}
          {cron === undefined ? 'The message will not be delivered.' : 'It will publish no more messages.'}
        </p>
      }
      run={async () =>
        (await request<{ readonly message: string }>('DELETE', at('topics', topic, list, id))).message
      }
    />
  )
}
