import { inspect } from 'node:util'
import type { MemoryDatabase } from '@sluice/persistence/testing'
import { drain } from '../drain.js'
import { Finding } from '../journal.js'
import { currentGroups, TOPIC_NAMES } from '../ledger.js'
import { lettersOf, readDeadLetterTopics, topicOfPartition } from '../observation.js'
import { ignoreRejection, type Swarm } from '../swarm.js'

type Tables = ReturnType<MemoryDatabase['snapshot']>

const WEEK_MS = 7 * 86_400_000
/** Some state expires only after other state has. */
const JUMPS_MAX = 12
const JUMPS_BEFORE_WRITE = 4
const FENCED_ROWS_MAX = 20

/** The rows that a partition may keep when all its jobs have finished and expired. Any other table must be empty. */
function boundsOf(groupCount: number): Readonly<Record<string, number>> {
  return {
    consumer_cursors: groupCount,
    // The test's source, the schedule log's, and the finish marks of a work queue.
    source_positions: 3,
    // Each write deletes the expired rows, so the last ones stay.
    fenced_keys: FENCED_ROWS_MAX,
    // One for each process that has ever written to it, until newer ones evict them.
    producer_sequences: 1000,
    producer_transactions: 1000,
  }
}

/** Lets everything expire, and checks the size of every table. All jobs must have finished. */
export async function checkBounds(swarm: Swarm): Promise<void> {
  await discardUnseenFailures(swarm)
  for (const topic of swarm.topics) {
    // A work queue without a group keeps everything.
    const limit = currentGroups(topic).length > 0 ? 'retention_acked_ms' : 'retention_ms'
    await swarm.request('alterTopic', { topic: topic.name, [limit]: 1000 })
  }
  for (let jumps = 1; ; jumps++) {
    await swarm.jump(WEEK_MS)
    const [finding] = swarm.cluster.brokers.flatMap(({ database }) => excessIn(swarm, database.snapshot()))
    if (finding === undefined) return
    if (jumps === JUMPS_MAX) throw finding
    if (jumps % JUMPS_BEFORE_WRITE === 0) await writeEverywhere(swarm)
  }
}

/** A job can expire, and retention can delete its message, before the test has seen it. Its failure lasts as long as its dead letter. */
async function discardUnseenFailures(swarm: Swarm): Promise<void> {
  for (const record of await readDeadLetterTopics(swarm))
    if (swarm.topics.every((topic) => lettersOf(topic, [record]).length === 0)) {
      const { partition, offset } = record
      await swarm
        .request('discard', { topic: topicOfPartition(partition), partition, offset })
        .catch(ignoreRejection)
    }
}

/** A replica forgets a ticket without a log entry, and deletes its row in the partition's next flush. */
async function writeEverywhere(swarm: Swarm): Promise<void> {
  const content = { message: '', headers: { id: 'last', type: 'news' } }
  for (const { name: topic, repeatable } of swarm.topics) {
    repeatable.add(content.headers.id)
    const { key_partitions: count } = await swarm.request('getTopic', { topic })
    const messages = Array.from({ length: count }, (_, index) => ({
      ...content,
      partition: index + 1,
      delay_ms: 1,
    }))
    await swarm.request('publish', { topic, messages })
  }
  await drain(swarm)
}

function excessIn({ topics }: Swarm, tables: Tables): readonly Finding[] {
  return [...tables.partitions].flatMap(([id, { state }]) => {
    const bounds = boundsOf(topics.find(({ name }) => name === state.topic)?.groups.length ?? 0)
    const subject = { topic: TOPIC_NAMES.find((name) => state.topic.includes(name)) }
    return Object.entries(rowsOf(tables, id))
      .filter(([table, rows]) => rows.length > (bounds[table] ?? 0))
      .map(
        ([table, rows]) =>
          new Finding(
            'unbounded',
            subject,
            `${table} keeps ${rows.length} rows of ${state.topic}.${state.number}: ${inspect(rows, { breakLength: Infinity })}`,
          ),
      )
  })
}

function rowsOf(
  { partitions, batches, outcomes, schedules }: Tables,
  id: number,
): Readonly<Record<string, readonly unknown[]>> {
  const { state, parts } = partitions.get(id)!
  const consumers = [...parts['consumer_cursors']!.values()] as Record<
    'leases' | 'outcomes',
    ReadonlyMap<number, string>
  >[]
  return {
    ...Object.fromEntries(Object.entries(parts).map(([table, rows]) => [table, [...rows.values()]])),
    record_batches: TOPIC_NAMES.includes(state.topic)
      ? (batches.get(id) ?? [])
          .map(({ lastOffset }) => lastOffset)
          .filter((offset) => offset >= state.log_start)
      : [],
    // A dead-letter topic keeps its messages, and so their spans.
    priority_spans: (
      [...(parts['priority_spans']?.values() ?? [])].flat() as { readonly to: number }[]
    ).filter(({ to }) => TOPIC_NAMES.includes(state.topic) || to <= state.log_start),
    consumer_leases: consumers.flatMap((consumer) => [...consumer.leases.values()]),
    job_outcomes: consumers.flatMap((consumer) => [...consumer.outcomes.values()]),
    outcome_chunks: [...(outcomes.get(id)?.values() ?? [])].flatMap((rows) => [...rows.values()]),
    scheduled_messages: schedules.get(id)?.messages ?? [],
  }
}
