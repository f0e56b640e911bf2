import type { PriorityRange } from '@sluice/domain'
import { stateOfLease } from './job-status.js'
import { countOf, isExpired, type Lease } from './lease.js'
import type { Summaries } from './pair-tree.js'

/** Summarises the jobs of some leases that are waiting or retrying, or will be once their leases expire. */
export interface Backlog extends PriorityRange {
  readonly from: number
  readonly to: number
  readonly count: number
  readonly hasWaiting: boolean
  /** The earliest time at which any of the jobs is `retrying`, or infinity if none will be. */
  readonly retryingFrom: number
  /**
   * The earliest and the latest end of the jobs' leases and backoffs. A job that has neither counts with the time 0.
   */
  readonly firstUntil: number
  readonly lastUntil: number
}

const NO_BACKLOG: Backlog = {
  from: Infinity,
  to: -Infinity,
  min: Infinity,
  max: -Infinity,
  count: 0,
  hasWaiting: false,
  retryingFrom: Infinity,
  firstUntil: Infinity,
  lastUntil: -Infinity,
}

export const BACKLOGS: Summaries<Lease, Backlog> = { of: backlogOf, join: joined, byNode: new WeakMap() }

/**
 * True if a lease or a backoff ends so far ahead that it counts as expired. The job with `lastUntil` can then be due
 * before the one with `firstUntil`.
 */
export function hasFarExpiry({ lastUntil }: Backlog, now: number): boolean {
  return lastUntil > now && isExpired(lastUntil, now)
}

export function untriedBacklog(
  from: number,
  to: number,
  { min, max }: PriorityRange = { min: 0, max: 0 },
): Backlog {
  const count = to - from
  return { from, to, min, max, count, hasWaiting: true, retryingFrom: Infinity, firstUntil: 0, lastUntil: 0 }
}

/**
 * Summarises one lease's jobs. A job that has missed its deadline is `waiting` too, but is left out because it never
 * runs.
 */
function backlogOf(lease: Lease): Backlog {
  if (lease.state === 'blocked') {
    const { from, offsets, priorities = [0] } = lease
    const range = { min: Math.min(...priorities), max: Math.max(...priorities) }
    return { ...untriedBacklog(from, offsets.at(-1)! + 1, range), count: countOf(lease) }
  }
  const { from, to, until, priority = 0 } = lease
  const state = lease.hasExpired === true ? undefined : stateOfLease(lease, until)
  if (state !== 'waiting' && state !== 'retrying') return NO_BACKLOG
  const backlog = untriedBacklog(from, to, { min: priority, max: priority })
  if (state === 'waiting') return backlog
  const retryingFrom = lease.state === 'leased' ? until : 0
  return { ...backlog, hasWaiting: false, retryingFrom, firstUntil: until, lastUntil: until }
}

function joined(a: Backlog, b: Backlog): Backlog {
  return {
    from: Math.min(a.from, b.from),
    to: Math.max(a.to, b.to),
    min: Math.min(a.min, b.min),
    max: Math.max(a.max, b.max),
    count: a.count + b.count,
    hasWaiting: a.hasWaiting || b.hasWaiting,
    retryingFrom: Math.min(a.retryingFrom, b.retryingFrom),
    firstUntil: Math.min(a.firstUntil, b.firstUntil),
    lastUntil: Math.max(a.lastUntil, b.lastUntil),
  }
}
