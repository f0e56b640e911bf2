import { useState } from 'preact/hooks'
import type { Looked, PartitionPlace, Topic } from '../responses.js'
import { at, request } from '../api.js'
import { isDeadLetter } from '../dead-letters/letter.js'
import { Action } from '../parts/action.js'
import { Failure } from '../parts/failure.js'
import { Fold } from '../parts/fold.js'
import { type Column, Table } from '../parts/table.js'
import { Allowed } from '../permissions.js'
import { TopicSettings } from '../settings/topic-settings.js'
import { bytes, count, counted, duration, moment } from '../text.js'
import { useResponse } from '../use-response.js'
import { useRate } from '../use-rate.js'
import { DeadLetters } from './dead-letters.js'
import { Messages } from './messages.js'
import { Publish } from './publish.js'
import { Scheduled } from './scheduled.js'

/** A dead-letter topic with a custom name is recognised by the headers of this many of its newest messages. */
const SAMPLED_MESSAGES = 5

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
  const { data: topic, failure, reload } = useResponse<Topic>(at('topics', name), 10_000)
  const places = useResponse<{ readonly partitions: readonly PartitionPlace[] }>(
    `${at('topics', name)}/partitions`,
    2000,
  )
  const partitions = places.data?.partitions ?? []
  const ends = partitions.map(({ end }) => end)
  const total =
    places.data === undefined || ends.includes(null) ? undefined : ends.reduce<number>((a, b) => a + b!, 0)
  const rate = useRate(total, places.at).at(-1)
  const isLeaderless = partitions.some(({ leader }) => leader === null)
  const table = (
    <section>
      <h2>Partitions</h2>
      <Table
        caption={`Leaders and offsets${rate === undefined ? '' : ` (${count(rate)} msg/s published)`}`}
        columns={COLUMNS}
        rows={partitions}
        keyOf={({ partition }) => partition}
        isAlarm={({ leader }) => leader === null}
        nothing={places.data === undefined ? 'Loading…' : 'No partitions.'}
      />
    </section>
  )
  return (
    <>
      <nav aria-label="Breadcrumb">
        <a href="#/topics">Topics</a> ›
      </nav>
      <h1>{name}</h1>
      <Failure failure={failure ?? places.failure} />
      {topic === undefined ? null : (
        <>
          <p>{[replicationText(topic, partitions), ...settingsOf(topic)].join(' · ')}</p>
          {isLeaderless && table}
          <Contents topic={topic} published={total} onChanged={reload} />
          {!isLeaderless && table}
          <Allowed to="deleteTopic" topic={name}>
            <DeleteTopic topic={name} />
          </Allowed>
        </>
      )}
    </>
  )
}

/** A cluster with too few brokers stores fewer replicas than the replication factor asks for. */
function replicationText(
  { replication_factor: factor }: Topic,
  partitions: readonly PartitionPlace[],
): string {
  const fewest = partitions.reduce((least, { replicas }) => Math.min(least, replicas.length), factor)
  if (fewest === factor) return `Replication factor: ${factor}`
  const isUniform = partitions.every(({ replicas }) => replicas.length === fewest)
  return `Replicas: ${fewest} of ${factor}${isUniform ? '' : ' in some partitions'}, until more brokers are available`
}

function settingsOf(topic: Topic): readonly string[] {
  const { retention_ms, retention_bytes, retention_messages, retention_acked_ms, retention_by_key } = topic
  const { message_bytes_max, acks, created_at } = topic
  const retention = [
    ...(retention_by_key === true ? ['compacted by key'] : []),
    ...(retention_ms === undefined ? [] : [duration(retention_ms)]),
    ...(retention_bytes === undefined ? [] : [`${bytes(retention_bytes)} per partition`]),
    ...(retention_messages === undefined ? [] : [`${counted(retention_messages, 'message')} per partition`]),
    ...(retention_acked_ms === undefined ? [] : [`${duration(retention_acked_ms)} after ack`]),
  ]
  return [
    `Retention: ${retention.length === 0 ? 'unlimited' : retention.join(', ')}`,
    ...(message_bytes_max === undefined ? [] : [`Maximum message size: ${bytes(message_bytes_max)}`]),
    ...(acks === undefined ? [] : [`Acks: ${acks}`]),
    `Created: ${moment(created_at)}`,
  ]
}

interface ContentsParts {
  readonly topic: Topic
  readonly published: number | undefined
  readonly onChanged: () => void
}

function Contents({ topic, published, onChanged }: ContentsParts) {
  const { name, partitions } = topic
  const [revision, setRevision] = useState(0)
  return (
    <>
      <div class="panels">
        <Allowed to="produce" topic={name}>
          <Fold kind="panel" summary="Publish a message">
            <Publish
              topic={name}
              partitions={partitions}
              onPublished={() => setRevision((before) => before + 1)}
            />
          </Fold>
        </Allowed>
        <Allowed to="alterTopic" topic={name}>
          <Fold kind="panel" summary="Edit settings">
            <TopicSettings topic={topic} onSaved={onChanged} />
          </Fold>
        </Allowed>
      </div>
      <Allowed to="browseMessages" topic={name}>
        <Stored topic={topic} published={published} revision={revision} />
      </Allowed>
      <Allowed to="listScheduled" topic={name}>
        <Scheduled topic={name} />
      </Allowed>
    </>
  )
}

/** Shows the messages of a topic. A dead-letter topic shows its dead letters first. */
function Stored({
  topic,
  published,
  revision,
}: Omit<ContentsParts, 'onChanged'> & { readonly revision: number }) {
  const { name, partitions, closing } = topic
  const newest = useResponse<Looked>(`${at('topics', name)}/messages?max_messages=${SAMPLED_MESSAGES}`)
  const hasDeadLetters = name.endsWith('.dead') || newest.data?.messages.some(isDeadLetter) === true
  const messages = <Messages topic={name} partitions={[...partitions, ...closing]} revision={revision} />
  if (!hasDeadLetters) return messages
  return (
    <>
      <DeadLetters topic={name} published={published} />
      <div class="panels">
        <Fold kind="panel" summary="Search or tail the raw messages">
          {messages}
        </Fold>
      </div>
    </>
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
