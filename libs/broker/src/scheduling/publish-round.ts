import { sendSourceBatch } from '@sluice/broker-client'
import type { RecordRunCall } from '@sluice/contracts'
import {
  BrokerError,
  countMissedTicks,
  firstSequenceOf,
  hadFeature,
  hasNextTick,
  labelOf,
  newestMissedTick,
  receiptTicketOf,
  type PublishRound,
  dueRecord,
  type ScheduleEntry,
  SCHEDULER_SOURCE,
  type SourceRecord,
  ticketJobId,
  ticketOf,
  topicOfScheduleLog,
} from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import { cancellationHeirs } from '../delivery/groups/inherited-cancellations.js'
import { planTick } from './schedule-transitions.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'
import { runsOf } from './tick-runs.js'

/** A committed round with its messages, in the order of their keys. */
export interface OpenRound {
  readonly round: PublishRound
  readonly messages: readonly IndexedMessage[]
  readonly endsSchedule?: boolean
}

/** The maximum number of schedules in one round, because computing a next tick blocks the event loop briefly. */
const TICKS_MAX = 50
const SEND_TIMEOUT_MS = 5000

/**
 * Logs a round of messages that are due, together with the next tick of each recurring one. From then on they cannot
 * be cancelled, and any later leader sends exactly these messages.
 */
export async function beginRound(
  decision: ScheduleDecision,
  due: readonly IndexedMessage[],
  now: number,
): Promise<OpenRound> {
  const messages: IndexedMessage[] = []
  const nextTicks: Extract<ScheduleEntry, { kind: 'add' }>[] = []
  for (const message of decision.withoutReplaced(due)) {
    const { recurrence } = message.details
    if (recurrence === undefined) {
      messages.push(message)
      continue
    }
    const { isSent, next } = planTick(message, now)
    if (isSent) messages.push(message)
    if (nextTicks.push({ kind: 'add', message: next }) === TICKS_MAX) break
  }
  const round = decision.nextRound(messages.map(scheduledKeyOf), now, namingOf(messages))
  // An empty round only completes the previous one, for which a cancellation may be waiting.
  await decision.appendAs(due.length === 0 ? 'cancellations' : undefined, [
    { kind: 'round', round },
    ...nextTicks,
  ])
  return { round, messages, endsSchedule: nextTicks.some(({ message }) => !hasNextTick(message)) }
}

/**
 * Appends a round's messages to their topic. The round determines their partitions and source position, so sending the
 * round again stores nothing twice.
 * @param log the schedule log
 * @returns the runs that its schedules should record
 * @throws BrokerError
 */
export async function sendRound(
  parts: SchedulingParts,
  log: PartitionInfo,
  { round, messages }: OpenRound,
): Promise<readonly RecordRunCall[]> {
  const { client, metadata, restoredAt } = parts
  const state = metadata()
  const topic = state.topic(topicOfScheduleLog(log.topic)!)
  // A deleted topic may have been created again, with a new schedule log.
  if (topic === undefined || state.scheduleLog(topic.name)?.groupId !== log.groupId)
    throw new BrokerError('TOPIC_NOT_FOUND', `the topic of ${log.name} was deleted`)
  const idOf = (group: string): number | undefined => state.consumerOfGroup(topic.name, group)?.id
  const countsMissed = hadFeature(state.settings.featureLevel, 'missedTickCounts')
  const withHeirs = cancellationHeirs(state, topic.name)
  const byPartition = new Map<number, SourceRecord[]>()
  const ticks = new Map<SourceRecord, Omit<RecordRunCall, 'run'>>()
  for (const message of messages) {
    // Only the topic's original partitions are used, because they are never closed.
    const number = message.details.partition ?? (round.position % topic.keyPartitions) + 1
    const records = byPartition.get(number) ?? []
    const name = round.names?.[message.sequence]
    const firstSequence = round.hasSequences === true ? firstSequenceOf(message) : undefined
    const { recurrence, expiresInMs, cancelledFor } = message.details
    const expiresFrom = recurrence && expiresInMs && newestMissedTick(message, round.at)
    // The search for a missed tick blocks the event loop briefly.
    if (expiresFrom !== undefined && expiresFrom !== message.dueAt) await nextTurn()
    let missedCount = 0
    for (const count of recurrence && countsMissed ? countMissedTicks(message, round.at) : []) {
      missedCount += count
      await nextTurn()
    }
    const receiptId =
      round.hasReceipts === true && recurrence === undefined
        ? ticketJobId(receiptTicketOf(message), labelOf({ ...message, name }))
        : undefined
    const context = { now: round.at, restoredAt, firstSequence, receiptId, expiresFrom, missedCount, idOf }
    const due = dueRecord({ ...message, name }, context)
    const record = cancelledFor ? { ...due, cancelledFor: withHeirs(cancelledFor) } : due
    if (name !== undefined && recurrence !== undefined)
      ticks.set(record, { name, createdAt: message.details.progress?.createdAt })
    records.push(needsKeylessTicket(message) ? { ...record, keyless: { ticket: ticketOf(message) } } : record)
    byPartition.set(number, records)
  }
  const source = { id: `${SCHEDULER_SOURCE}${log.groupId}`, position: round.position, token: round.token }
  const results = await Promise.allSettled(
    Array.from(byPartition, async ([number, records]) => {
      const partition = topic.partitions[number - 1]!
      const sent = await sendSourceBatch(records, { source, now: round.at }, (batch) =>
        client.produce(partition.groupId, batch, { timeoutMs: SEND_TIMEOUT_MS }),
      )
      return ticks.size === 0 ? [] : runsOf(parts, partition, sent, ticks)
    }),
  )
  return results.flatMap((result) => {
    if (result.status === 'rejected') throw result.reason
    return result.value
  })
}

function needsKeylessTicket({ details }: IndexedMessage): boolean {
  return details.firstTicket !== undefined || (details.recurrence ?? details.dedupKey) === undefined
}

function namingOf(messages: readonly IndexedMessage[]): Pick<PublishRound, 'names' | 'hasReceipts'> {
  if (messages.length === 0) return {}
  const names = messages.flatMap(({ sequence, name }) =>
    name === undefined ? [] : [[sequence, name] as const],
  )
  return { names: names.length === 0 ? undefined : Object.fromEntries(names), hasReceipts: true }
}
