import { decodeRecords, type ScheduledKey, type ScheduleEntry, scheduleEntryOf } from '@sluice/domain'
import { expiryAgeMs } from '@sluice/foundation'
import { arrivalOf } from '@sluice/partition'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** A batch is kept for this long, because it holds idempotency keys that the partition must remember. */
const AGE_MIN_MS = 10 * 60_000
const PAGE = { bytesMax: 1024 * 1024, messagesMax: 4000 }

/**
 * Returns whether less than half of a schedule log's entries are waiting messages. Cleaning only such a log keeps the
 * cost of copying below one write per removed entry.
 */
export function needsCleaning(entryCount: number, waitingCount: number): boolean {
  return entryCount > 2 * waitingCount + 2
}

/**
 * Deletes the oldest page of a schedule log, after copying the messages in it that still wait to the end of the log. A
 * message that waits for a year thus keeps no other entry alive. The newest round must have been sent.
 * @returns the time at which the next page may be cleaned, in milliseconds since the epoch
 */
export async function cleanLog(
  turn: ScheduleTurn,
  { reader, messages, clock }: SchedulingParts,
): Promise<number> {
  const { leader, state } = turn
  const { replica } = leader
  const now = clock.now()
  const ageMs = expiryAgeMs(clock, AGE_MIN_MS)
  if (ageMs === undefined) return now
  const keys: ScheduledKey[] = []
  let end: number | undefined
  for (const { bytes, lastOffset } of (await reader.batchesAt(replica, replica.logStart, PAGE)) ?? []) {
    const oldAt = arrivalOf(bytes) + ageMs
    if (oldAt > now && end === undefined) return oldAt
    if (oldAt > now || lastOffset >= state.indexedTo) break
    for (const record of decodeRecords(bytes)) {
      const entry = scheduleEntryOf(record)
      if (entry.kind === 'add') keys.push([entry.message.dueAt, entry.sequence ?? record.offset])
    }
    end = lastOffset + 1
  }
  if (end === undefined) return now
  const released = new Set(state.round?.keys.map(([, sequence]) => sequence))
  const waiting = (await messages.withKeys(state, keys)).filter(({ sequence }) => !released.has(sequence))
  const copies = turn
    .withoutReplaced(waiting)
    .map((message): ScheduleEntry => ({ kind: 'add', message, sequence: message.sequence }))
  // The empty round keeps the newest position in the log, for a replica that rebuilds its index.
  await turn.appendAs('compaction', [{ kind: 'round', round: turn.nextRound([], now) }, ...copies])
  await leader.trim(end)
  return now
}
