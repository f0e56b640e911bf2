import { sendSourceBatch } from '@sluice/broker-client'
import {
  BrokerError,
  hasFeature,
  nextTick,
  type Recurrence,
  type ReleaseRound,
  releasedRecord,
  type ScheduleEntry,
  SCHEDULER_SOURCE,
  type SourceRecord,
  topicOfScheduleLog,
} from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** A committed release round with its messages, in the order of their keys. */
export interface OpenRound {
  readonly round: ReleaseRound
  readonly messages: readonly IndexedMessage[]
}

/** A tick counts as missed if it is released at least this many milliseconds late. */
const MISSED_AFTER_MS = 60_000
/** The maximum number of schedules in one round, because computing a next tick blocks the event loop briefly. */
const TICKS_MAX = 50
const SEND_TIMEOUT_MS = 5000

/**
 * Logs the release of messages that are due, together with the next tick of each recurring one. From then on they cannot
 * be cancelled, and any later leader sends exactly these messages.
 */
export async function beginRound(
  turn: ScheduleTurn,
  due: readonly IndexedMessage[],
  now: number,
): Promise<OpenRound> {
  const messages: IndexedMessage[] = []
  const nextTicks: ScheduleEntry[] = []
  for (const message of turn.withoutReplaced(due)) {
    const { recurrence } = message.details
    if (recurrence === undefined) {
      messages.push(message)
      continue
    }
    const { isSent, nextAt } = planTick(recurrence, message.dueAt, now)
    if (isSent) messages.push(message)
    if (nextTicks.push({ kind: 'add', message: { ...message, dueAt: nextAt } }) === TICKS_MAX) break
  }
  // This broker may learn of a raised feature level later than the write manager that accepted a dedup key.
  const hasNames =
    hasFeature(turn.leader.replica.featureLevel, 'heldKeys') ||
    messages.some(({ details }) => (details.dedupKey ?? details.dedupGroup) !== undefined)
  const round = turn.nextRound(messages.map(scheduledKeyOf), now, hasNames ? namesOf(messages) : undefined)
  await turn.append([{ kind: 'round', round }, ...nextTicks])
  return { round, messages }
}

export function planTick(
  recurrence: Recurrence,
  dueAt: number,
  now: number,
): { readonly isSent: boolean; readonly nextAt: number } {
  const { missed } = recurrence
  const isSent = missed !== 'none' || now - dueAt < MISSED_AFTER_MS
  const after = { one: now, all: dueAt, none: now - MISSED_AFTER_MS }[missed]
  // A schedule without a year that had one tick has ticks forever.
  return { isSent, nextAt: nextTick(recurrence, Math.max(after, dueAt))! }
}

/**
 * Appends a round's messages to their topic. The round determines their partitions and source position, so sending the
 * round again stores nothing twice.
 * @param log the schedule log
 * @throws BrokerError
 */
export async function sendRound(
  { client, metadata, restoredAt }: SchedulingParts,
  log: PartitionInfo,
  { round, messages }: OpenRound,
): Promise<void> {
  const state = metadata()
  const topic = state.topic(topicOfScheduleLog(log.topic)!)
  // A deleted topic may have been created again, with a new schedule log.
  if (topic === undefined || state.scheduleLog(topic.name)?.groupId !== log.groupId)
    throw new BrokerError('TOPIC_NOT_FOUND', `the topic of ${log.name} was deleted`)
  const idOf = (group: string): number | undefined => state.consumerOfGroup(topic.name, group)?.id
  const release = { now: round.at, restoredAt, idOf }
  const byPartition = new Map<number, SourceRecord[]>()
  for (const message of messages) {
    // Only the topic's original partitions are used, because they are never closed.
    const number = message.details.partition ?? (round.position % topic.keyPartitions) + 1
    const records = byPartition.get(number) ?? []
    records.push(releasedRecord({ ...message, name: round.names?.[message.sequence] }, release))
    byPartition.set(number, records)
  }
  const source = { id: `${SCHEDULER_SOURCE}${log.groupId}`, position: round.position, token: round.token }
  const results = await Promise.allSettled(
    Array.from(byPartition, ([number, records]) =>
      sendSourceBatch(records, { source, now: round.at }, (batch) =>
        client.produce(topic.partitions[number - 1]!.groupId, batch, { timeoutMs: SEND_TIMEOUT_MS }),
      ),
    ),
  )
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

function namesOf(messages: readonly IndexedMessage[]): ReleaseRound['names'] {
  const named = messages.filter(({ details }) => (details.recurrence ?? details.dedupKey) !== undefined)
  return named.length === 0
    ? undefined
    : Object.fromEntries(named.map(({ sequence, name }) => [sequence, name!]))
}
