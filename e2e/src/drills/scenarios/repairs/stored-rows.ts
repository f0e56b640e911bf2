import { decodeRecords, isIntact, topicOfScheduleLog } from '@sluice/domain'
import { hashValue } from '@sluice/foundation'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'

/**
 * Describes each of a topic's rows in these brokers' databases, starting with its table. It omits the tables whose rows depend
 * on when a replica flushed, which only clients can compare.
 */
export function storedRows(brokers: readonly SimulatedBroker[], topic: string): ReadonlySet<string> {
  return new Set(brokers.flatMap((broker) => [...rowsOf(broker, topic)]))
}

function* rowsOf({ database }: SimulatedBroker, topic: string): Generator<string> {
  const { partitions, batches, outcomes, schedules } = database.snapshot()
  for (const [id, { state, parts }] of partitions) {
    if ((topicOfScheduleLog(state.topic) ?? state.topic) !== topic) continue
    const row = (table: string, key: unknown, value: unknown): string =>
      `${table} of ${state.topic}: ${String(key)} with hash ${hashValue(value)}`
    for (const table of ['job_tickets', 'held_keys'])
      for (const [hash, { offset, at }] of parts[table] as ReadonlyMap<
        string,
        Record<'offset' | 'at', number>
      >)
        yield row(table, hash, [offset, at])
    for (const consumer of parts['consumer_cursors']!.values())
      for (const [offset, lease] of (consumer as { leases: ReadonlyMap<number, string> }).leases)
        yield row('consumer_leases', offset, JSON.parse(lease))
    for (const ofConsumer of outcomes.get(id)?.values() ?? [])
      for (const [offset, outcome] of ofConsumer) yield row('outcome_chunks', offset, outcome)
    // The cleaning of a schedule log moves its messages, and deletes its batches.
    for (const { dueAt, value } of schedules.get(id)?.messages ?? [])
      yield row('scheduled_messages', dueAt, value)
    for (const { bytes } of state.topic === topic ? (batches.get(id) ?? []) : [])
      for (const { offset, value } of isIntact(bytes) ? decodeRecords(bytes) : [])
        yield row('record_batches', offset, value)
  }
}
