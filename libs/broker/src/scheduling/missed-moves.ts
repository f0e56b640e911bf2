import type { CancelSelectedCall } from '@sluice/contracts'
import { decodeRecords, scheduledBytes, scheduleEntryOf, type StoredRecord } from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

type Position = Pick<CancelSelectedCall, 'from' | 'sequenceEnd' | 'checkedTo'> & {
  readonly dueAfter?: number
}

const PAGE = { bytesMax: 512 * 1024, messagesMax: 2000 }
const PAGES_MAX = 16

/**
 * Finds the waiting jobs that were moved to a due time that a bulk operation has already passed, by reading the log from
 * `checkedTo`. Log cleaning hides none, because it copies every waiting job to the end of the log.
 */
export async function missedMoves(
  decision: ScheduleDecision,
  { reader, messages }: SchedulingParts,
  call: Position,
): Promise<{ readonly moved: readonly IndexedMessage[]; readonly checkedTo: number }> {
  const { state, movesEnd } = decision
  const { replica } = decision.leader
  const found = new Map<number, IndexedMessage>()
  let offset = Math.max(call.checkedTo, replica.logStart)
  for (let count = 0; count < PAGES_MAX && offset < movesEnd && !fillsPage([...found.values()]); count++) {
    for (const { bytes, lastOffset } of (await reader.batchesAt(replica, offset, PAGE)) ?? []) {
      if (offset >= movesEnd) break
      for (const job of decodeRecords(bytes).flatMap((record) => missedJobOf(record, call) ?? []))
        found.set(job.sequence, job)
      offset = lastOffset + 1
    }
    if (decision.delaysRound) break
    // The page may have come from memory. A `Task` could wait much longer, and so would the due messages.
    await nextTurn()
  }
  for (const [, sequence] of state.round?.keys ?? []) found.delete(sequence)
  return {
    moved: found.size === 0 ? [] : await messages.withKeys(state, Array.from(found.values(), scheduledKeyOf)),
    checkedTo: offset < movesEnd ? offset : state.indexedTo,
  }
}

function missedJobOf(
  record: StoredRecord,
  { from, sequenceEnd, dueAfter = -Infinity }: Position,
): IndexedMessage | undefined {
  const entry = scheduleEntryOf(record)
  if (entry.kind !== 'add') return undefined
  const { message, sequence = record.offset } = entry
  const wasMovedSince = (message.details.firstSequence ?? sequence) < sequenceEnd && sequence >= sequenceEnd
  const isPassed = (message.dueAt - from[0] || sequence - from[1]) < 0
  return wasMovedSince && isPassed && message.dueAt > dueAfter ? { ...message, sequence } : undefined
}

function fillsPage(jobs: readonly IndexedMessage[]): boolean {
  return (
    jobs.length >= PAGE.messagesMax ||
    jobs.reduce((sum, job) => sum + scheduledBytes(job), 0) >= PAGE.bytesMax
  )
}
