import { clockOffsetHeader } from './clock-offset.js'
import { dedupKeyHash, dedupKeyHeader, ticketHash, tickKeyHash } from './dedup-key.js'
import { delaySequenceHeader } from './delay-sequence.js'
import { delayedTicket } from './delayed-ticket.js'
import { deadlineHeaders } from './job-deadline.js'
import { jobOptionHeaders } from './job-options.js'
import { receiptHeader } from './receipt-id.js'
import { type ScheduledMessage, scheduleIdOf } from './scheduled-message.js'
import type { SourceRecord } from './source-position.js'

interface Publication {
  readonly now: number
  /** When the cluster was last restored from a backup. */
  readonly restoredAt?: number | undefined
  /** Lets a bulk cancellation recognise a delayed job after it is published. */
  readonly firstSequence?: number | undefined
  readonly receiptId?: string | undefined
  /** The time from which `expiresInMs` counts. Default: the due time. */
  readonly expiresFrom?: number | undefined
  /** The number of ticks that a tick stands for besides its own. */
  readonly missedCount?: number | undefined
  /** Returns the consumer id of one of the topic's groups. */
  readonly idOf: (group: string) => number | undefined
}

/** Converts a delayed message or a tick to the record that is appended to its topic. A dedup key needs `sequence`. */
export function dueRecord(
  { dueAt, name, key, value, details, sequence }: ScheduledMessage & { readonly sequence?: number },
  {
    now,
    restoredAt = -Infinity,
    firstSequence,
    receiptId,
    expiresFrom = dueAt,
    missedCount = 0,
    idOf,
  }: Publication,
): SourceRecord {
  const { timestamp = now, clockOffsetMs, recurrence, dedupKey, dedupGroup: group } = details
  const scheduleId = recurrence === undefined || name === undefined ? undefined : scheduleIdOf(name)
  const texts = {
    ...(scheduleId !== undefined && { 'schedule-id': scheduleId }),
    ...details.headers,
    ...(recurrence && { 'scheduled-at': new Date(dueAt).toISOString() }),
    ...(missedCount > 0 && { 'missed-ticks': String(missedCount) }),
    // The original cluster may have published this message after the backup.
    ...(dueAt <= restoredAt && { 'possible-duplicate': 'restore' }),
  }
  const headers = [
    ...Object.entries(texts).map(([header, text]) => ({ key: header, value: Buffer.from(text) })),
    ...(clockOffsetMs === undefined ? [] : [clockOffsetHeader(clockOffsetMs)]),
    ...deadlineHeaders(details, expiresFrom),
    ...(details.options === undefined ? [] : jobOptionHeaders(details.options)),
    ...(firstSequence === undefined || recurrence !== undefined ? [] : [delaySequenceHeader(firstSequence)]),
    ...(dedupKey === undefined ? [] : [dedupKeyHeader(dedupKey)]),
    ...(receiptId === undefined ? [] : [receiptHeader(receiptId)]),
  ]
  const record = { timestamp, key, value: details.isTombstone ? null : value, headers }
  const hold = group === undefined ? undefined : { group, consumerId: idOf(group), isKept: details.isKeyKept }
  if (dedupKey !== undefined && details.isKeyFreed !== true) {
    const keyHash = dedupKeyHash(dedupKey)
    const tickets = [delayedTicket(sequence!, dueAt, details.ticketBase), details.ticket ?? []].flat()
    return { ...record, keyHash, hold, tickets: tickets.map((ticket) => ticketHash(keyHash, ticket)) }
  }
  if (scheduleId === undefined || hold === undefined) return record
  return { ...record, keyHash: tickKeyHash(scheduleId), hold: { ...hold, isTick: true } }
}
