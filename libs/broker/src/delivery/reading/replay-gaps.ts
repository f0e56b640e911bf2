import { Task } from '@sluice/foundation'
import type { ConsumerLeases, OffsetRange } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { addGap, type Gap, gapsIn } from './gaps.js'
import type { PartitionReader } from './partition-reader.js'

/**
 * The limits of one seek's search for gaps. The offsets that it has not searched count as one gap, so the seek keeps
 * their outcomes. A job there that has a message is still replayed, and its new outcome replaces the kept one.
 */
export const REPLAY_GAPS_MAX = 20_000
export const REPLAY_SEARCH_BYTES_MAX = 64 * 1024 * 1024

const PAGE = { messagesMax: 10_000, bytesMax: 1024 * 1024, isWhole: true, mayEndInGap: true } as const
const KEPT_STATES = ['completed', 'failed'] as const

/**
 * Finds the gaps from a seek's offset on, whose removed messages cannot be replayed. It searches only the offsets at
 * which the consumer may have stored results or failures, and returns `undefined` if there are no such offsets.
 */
export function findReplayGaps(
  leader: PartitionLeader,
  reader: PartitionReader,
  { consumerId, offset }: { readonly consumerId: number; readonly offset: number },
): Promise<readonly Gap[]> | undefined {
  const { replica } = leader
  const segments = leader.proposedLeases(consumerId).outcomeLog?.summary.segments
  if (segments === undefined) return undefined
  const outcomes = KEPT_STATES.flatMap((state) => segments[state])
  const from = Math.max(offset, Math.min(...outcomes.map((segment) => segment.from)))
  const to = Math.min(replica.stableOffset, Math.max(...outcomes.map((segment) => segment.to)))
  return from < to ? search(leader, reader, [from, to]) : undefined
}

/**
 * Returns the ranges whose outcomes a seek must keep: the gaps that were found, and what retention has deleted by now. It
 * omits the ranges without an outcome.
 */
export function gapsToKeep(
  { outcomeLog, logStart }: ConsumerLeases,
  offset: number,
  found: readonly Gap[],
): readonly OffsetRange[] {
  const later = found.map(({ from, to }): OffsetRange => [Math.max(from, logStart), to])
  return [[offset, logStart] as const, ...later].filter(
    ([from, to]) => from < to && outcomeLog?.mayHave(from, to, KEPT_STATES) === true,
  )
}

async function search(
  { replica }: PartitionLeader,
  reader: PartitionReader,
  [from, end]: OffsetRange,
): Promise<readonly Gap[]> {
  if (!(await reader.mayHaveGaps(replica))) return []
  const gaps: Gap[] = []
  const task = new Task('search for gaps of a seek', { owner: replica.info.topic })
  let bytes = 0
  let at = from
  while (at < end && bytes < REPLAY_SEARCH_BYTES_MAX && gaps.length <= REPLAY_GAPS_MAX) {
    if (task.isDue(PAGE.bytesMax / 1024)) await task.yield()
    const range = await reader.read(replica, at, { ...PAGE, end })
    at = range?.to ?? Math.max(at, replica.logStart)
    if (range === undefined) continue
    for (const gap of gapsIn(range)) if (gap.cause === 'removed') addGap(gaps, gap)
    for (const batch of range.batches) bytes += batch.length
  }
  const [omitted] = gaps.splice(REPLAY_GAPS_MAX)
  addGap(gaps, { from: omitted?.from ?? at, to: end, cause: 'removed' })
  return gaps
}
