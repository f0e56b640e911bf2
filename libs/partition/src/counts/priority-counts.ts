import type { PriorityRange } from '@sluice/domain'
import { binarySearch } from '@sluice/foundation'
import { type Backlog, BACKLOGS, hasFarExpiry } from '../consumer/backlog.js'
import type { ConsumerLeases } from '../consumer/consumer-leases.js'
import { isExpired, type Lease } from '../consumer/lease.js'
import type { MessageGaps } from './message-gaps.js'

/**
 * Counts the jobs of a lease table that could start now, for each range of priorities. It adds up the summaries of the nodes
 * that no end of a range divides, so it usually examines few leases.
 * @returns the steps of a task. Their result describes the leases as they are during this call.
 */
export function countByPriority(
  { byOffset, now }: ConsumerLeases,
  ranges: readonly PriorityRange[],
  gaps: MessageGaps,
): Generator<number, readonly number[]> {
  // The ends of the ranges divide the priorities into bands, and each range consists of whole bands.
  const edges = [...new Set(ranges.flatMap(({ min, max }) => [min, max + 1]))].sort((a, b) => a - b)
  const bandOf = (priority: number): number => binarySearch(edges, (edge) => edge <= priority)
  const counts = Array.from({ length: edges.length + 1 }, () => 0)
  const needsVisit = (backlog: Backlog): boolean => {
    if (backlog.count === 0 || (backlog.firstUntil > now && !hasFarExpiry(backlog, now))) return false
    const band = bandOf(backlog.min)
    if (band !== bandOf(backlog.max) || backlog.lastUntil > now || gaps.count(backlog.from, backlog.to) > 0)
      return true
    counts[band]! += backlog.count
    return false
  }
  function* count(leases: Iterable<Lease>): Generator<number, readonly number[]> {
    for (const lease of leases) {
      if (lease.state === 'blocked') {
        const { from, offsets, priorities } = lease
        const hasGaps = gaps.count(from, offsets.at(-1)! + 1) > 0
        for (const [i, offset] of offsets.entries())
          if (!hasGaps || !gaps.has(offset)) counts[bandOf(priorities?.[i] ?? 0)]!++
      } else if (isExpired(lease.until, now))
        counts[bandOf(lease.priority ?? 0)]! += lease.to - lease.from - gaps.count(lease.from, lease.to)
      yield 1
    }
    return ranges.map(({ min, max }) => counts.slice(bandOf(min), bandOf(max) + 1).reduce((a, b) => a + b))
  }
  return count(byOffset.search(BACKLOGS, needsVisit))
}
