import { binarySearch } from '@sluice/foundation'
import type { ConsumerLeases } from './consumer-leases.js'
import { type JobStatus, stateOfLease } from './job-status.js'
import { countOf, type Lease } from './lease.js'
import { OffsetExtents } from './offset-extents.js'

type State = JobStatus['state']

interface Range {
  readonly from: number
  readonly to: number
}

/**
 * The most lists of undelivered messages that a search at one offset examines before it gives up. The lists of
 * different keys interleave, so the search can meet one for each key.
 */
export const SPANNING_LISTS_MAX = 2048

const STATE_BITS: Partial<Record<State, number>> = {
  waiting: 1,
  active: 2,
  cancelling: 2,
  retrying: 4,
  failed: 8,
}

const bitsOf = (states: readonly State[]): number =>
  states.reduce((bits, state) => bits | (STATE_BITS[state] ?? 0), 0)

/**
 * The offsets and job states of each lease. An extent must not depend on the clock, so it has the states both before
 * and after the lease's expiry.
 */
const EXTENTS = new OffsetExtents<Lease>((lease) => ({
  from: lease.from,
  to: lease.state === 'blocked' ? lease.offsets.at(-1)! + 1 : lease.to,
  count: countOf(lease),
  kinds: bitsOf(
    lease.state === 'blocked'
      ? ['waiting']
      : [stateOfLease(lease, lease.until - 1), stateOfLease(lease, lease.until)],
  ),
}))

/**
 * Yields the leases that may have a job in one of the states and in the range, ordered by their first offsets. That
 * includes the blocked lists that begin before the range.
 */
export function leasesIn(
  leases: ConsumerLeases,
  states: readonly State[],
  { from, to }: Range,
): Iterable<Lease> {
  return EXTENTS.overlapping(leases.byOffset, { from, to, kinds: bitsOf(states) })
}

/**
 * Returns true if every offset of the range is in the lease table. It can wrongly return false if more than
 * `SPANNING_LISTS_MAX` leases lie partly outside the range.
 */
export function isAllLeased(leases: ConsumerLeases, range: Range): boolean {
  const { from, to } = range
  const countPart = (lease: Lease): number =>
    lease.state === 'blocked'
      ? binarySearch(lease.offsets, (offset) => offset < to) -
        binarySearch(lease.offsets, (offset) => offset < from)
      : Math.min(lease.to, to) - Math.max(lease.from, from)
  return EXTENTS.count(leases.byOffset, range, countPart, SPANNING_LISTS_MAX) === to - from
}

/** Returns the lowest `countMax` of a lease's offsets that are in the range. */
export function offsetsOfLease(lease: Lease, { from, to }: Range, countMax: number): readonly number[] {
  if (lease.state === 'blocked') {
    const first = binarySearch(lease.offsets, (offset) => offset < from)
    const end = binarySearch(lease.offsets, (offset) => offset < to)
    return lease.offsets.slice(first, Math.min(end, first + countMax))
  }
  const first = Math.max(lease.from, from)
  return Array.from({ length: Math.min(Math.min(lease.to, to) - first, countMax) }, (_, i) => first + i)
}
