import {
  type Available,
  availableOf,
  byRank,
  type ConsumerLeases,
  type Rank,
  rankOf,
} from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { hasUnfiled } from '../filing/priority-filing.js'

/** Consecutive jobs with one priority, outside the priority lists. */
export interface RankedRange extends Rank, Available {}

/**
 * Returns up to `countMax` ranges of available jobs outside the priority lists, most urgent first. They are
 * redeliveries, undelivered ranges that the cursor has passed, and new messages.
 * @param skipped the end of each range to leave out, by its first offset
 */
export function rankedRanges(
  leader: PartitionLeader,
  leases: ConsumerLeases,
  countMax: number,
  skipped?: ReadonlyMap<number, number>,
): readonly RankedRange[] {
  const { priorities, cursor, logStart } = leases
  const undelivered = leases.roomForPrioritised > 0 ? priorities?.undelivered() : undefined
  const found: RankedRange[] = []
  for (const source of [leases.unprioritised(), priorities?.redeliveries(), undelivered]) {
    const lengthMax = found.length + countMax
    for (const lease of source ?? []) {
      let { from } = lease
      while (skipped?.has(from) === true) from = skipped.get(from)!
      if (lease.from < logStart || from >= lease.to) continue
      if (found.push({ ...rankOf(lease), ...availableOf(lease), offset: from, from }) === lengthMax) break
    }
  }
  const to = Math.min(cursor + leases.room, leases.nextCancelled, leader.projection.stableOffset)
  if (cursor < to && !hasUnfiled(leader, leases))
    found.push({ priority: 0, offset: cursor, from: cursor, to, earlier: undefined })
  return found.sort(byRank).slice(0, countMax)
}

/**
 * Counts a consumer's next jobs by priority, highest first. The counts add up to at least `countMax`, unless fewer jobs
 * are available.
 */
export function nextPriorities(
  leader: PartitionLeader,
  consumerId: number,
  countMax: number,
): (readonly [priority: number, count: number])[] {
  const leases = leader.proposedLeases(consumerId)
  const counts = new Map<number, number>()
  const add = (priority: number, count: number): unknown =>
    counts.set(priority, (counts.get(priority) ?? 0) + count)
  for (const { priority, from, to } of rankedRanges(leader, leases, countMax)) add(priority, to - from)
  for (const { priority } of leases.priorities?.listed(Math.min(countMax, leases.roomForPrioritised)) ?? [])
    add(priority, 1)
  return [...counts].sort(([a], [b]) => b - a)
}
