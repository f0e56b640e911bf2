import type { Looked, PartitionPlace, Topic } from '../responses.js'
import { at, request } from '../api.js'
import { Action } from '../parts/action.js'
import { Failure } from '../parts/failure.js'
import { type Column, Table } from '../parts/table.js'
import { bytes, count, duration, moment } from '../text.js'
import { useResponse } from '../use-response.js'
import { useRate } from '../use-rate.js'
import { Messages } from './messages.js'
import { Publish } from './publish.js'
import { Scheduled } from './scheduled.js'

/** The header in which a dead letter records its source partition. */
const DEAD_LETTER_HEADER = 'dead-letter-partition'

const COLUMNS: readonly Column<PartitionPlace>[] = [
  { name: 'Partition', cell: ({ partition }) => partition },
  { name: 'Leader', cell: ({ leader }) => (leader === null ? 'none' : `broker ${leader}`) },
  { name: 'Replica brokers', cell: ({ replicas }) => replicas.join(', ') },
  {
    name: 'Messages',
    isNumber: true,
    cell: ({ start, end }) => count(start === null || end === null ? null : end - start),
  },
  { name: 'End offset', isNumber: true, cell: ({ end }) => count(end) },
]

export function TopicPage({ name }: { readonly name: string }) {
  const { data: topic, failure } = useResponse<Topic>(at('topics', name), 10_000)
  const places = useResponse<{ readonly partitions: readonly PartitionPlace[] }>(
    `${at('topics', name)}/partitions`,
    2000,
  )
  const partitions = places.data?.partitions ?? []
  const ends = partitions.map(({ end }) => end)
  const total =
    places.data === undefined || ends.includes(null) ? undefined : ends.reduce<number>((a, b) => a + b!, 0)
  const rate = useRate(total, places.at).at(-1)
  return (
    <>
      <nav aria-label="Breadcrumb">
        <a href="#/topics">Topics</a> ›
      </nav>
      <h1>{name}</h1>
      <Failure failure={failure ?? places.failure} />
      {topic === undefined ? null : (
        <>
          <p>{settingsOf(topic).join(' · ')}</p>
          <Table
            caption={`Partitions${rate === undefined ? '' : ` (${count(rate)} msg/s published)`}`}
            columns={COLUMNS}
            rows={partitions}
            keyOf={({ partition }) => partition}
            isAlarm={({ leader }) => leader === null}
            nothing="No partitions."
          />
          <Messages topic={name} partitions={[...topic.partitions, ...topic.closing]} />
          <Scheduled topic={name} />
          <Publish topic={name} partitions={topic.partitions} />
          <Redrive topic={name} />
          <DeleteTopic topic={name} />
        </>
      )}
    </>
  )
}

function settingsOf(topic: Topic): readonly string[] {
  const { retention_ms, retention_bytes, retention_messages, retention_by_key } = topic
  const { message_bytes_max, acks, created_at } = topic
  const retention = [
    ...(retention_by_key === true ? ['compacted by key'] : []),
    ...(retention_ms === undefined ? [] : [duration(retention_ms)]),
    ...(retention_bytes === undefined ? [] : [`${bytes(retention_bytes)} per partition`]),
    ...(retention_messages === undefined ? [] : [`${count(retention_messages)} messages per partition`]),
  ]
  return [
    `Replication factor: ${topic.replication_factor}`,
    `Retention: ${retention.length === 0 ? 'unlimited' : retention.join(', ')}`,
    ...(message_bytes_max === undefined ? [] : [`Maximum message size: ${bytes(message_bytes_max)}`]),
    ...(acks === undefined ? [] : [`Acks: ${acks}`]),
    `Created: ${moment(created_at)}`,
  ]
}

/**
 * Shows a button that redrives (redelivers) the topic's dead letters. It appears only if the topic holds dead letters,
 * which are recognised by their headers.
 */
function Redrive({ topic }: { readonly topic: string }) {
  const { data } = useResponse<Looked>(`${at('topics', topic)}/messages?max_messages=1`)
  const headers = data?.messages[0]?.headers ?? {}
  if (!(DEAD_LETTER_HEADER in headers)) return null
  return (
    <section>
      <h2>Dead letters</h2>
      <Action
        label="Redrive"
        question={
          <p>
            Redeliver up to 1000 dead letters, each to the consumer group that failed to process it? In a
            cluster below feature level 5, every group receives them.
          </p>
        }
        run={async () =>
          (await request<{ readonly message: string }>('POST', `${at('topics', topic)}/redrive`, {})).message
        }
      />
    </section>
  )
}

function DeleteTopic({ topic }: { readonly topic: string }) {
  return (
    <section>
      <h2>Delete</h2>
      <Action
        label="Delete topic"
        isDangerous
        question={
          <p>
            Delete <strong>{topic}</strong> with all its messages, producers and consumers? This cannot be
            undone.
          </p>
        }
        run={async () => {
          const { message } = await request<{ readonly message: string }>('DELETE', at('topics', topic))
          location.hash = '#/topics'
          return message
        }}
      />
    </section>
  )
}
