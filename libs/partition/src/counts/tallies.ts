import { stateOfLease } from '../consumer/job-status.js'
import { isExpired, type Lease, LEASE_MS_MAX } from '../consumer/lease.js'
import type { Searchable } from '../consumer/offset-extents.js'
import { PAGE_OFFSETS } from '../consumer/outcome-line.js'
import type { Summaries } from '../consumer/pair-tree.js'
import { endedOf, type MarkPage } from '../outcomes/failure-marks.js'
import type { OffsetRange } from '../outcomes/outcome-window.js'
import { bitCountOf, bitsWithin } from '../outcomes/page-bits.js'
import type { MessageGaps } from './message-gaps.js'

/** Counts the jobs among some values of a tree whose messages still exist. Only leases have a state. */
export interface Tally {
  /** All offsets of the values are in [from, to). */
  readonly from: number
  readonly to: number
  readonly count: number
  readonly waiting: number
  /** Includes `cancelling`. */
  readonly active: number
  readonly retrying: number
  /** The part of `retrying` whose backoff has ended. */
  readonly due: number
  readonly failed: number
  /** The states are the same at every time in [sinceMs, untilMs). */
  readonly sinceMs: number
  readonly untilMs: number
}

/** A tree with the function that tallies the part of a value that lies within a range. */
export interface Tallied<Value> {
  readonly tree: Searchable<Value>
  readonly tallyOf: (value: Value, range: OffsetRange, context: Context) => Tally
}

/** Bit n stands for the offset `from + n`. */
export interface BitPage {
  readonly from: number
  readonly bits: number
}

interface Context {
  readonly gaps: MessageGaps
  readonly now: number
}

interface Cached {
  readonly tally: Tally
  /** The number of gaps in the tally's range. Gaps are only added, so an equal number means the same gaps. */
  readonly gapCount: number
  /** The version of the gaps at which that was last confirmed. */
  version: number
}

const EVERY_OFFSET: OffsetRange = [0, Infinity]
const NONE: Tally = {
  from: Infinity,
  to: 0,
  count: 0,
  waiting: 0,
  active: 0,
  retrying: 0,
  due: 0,
  failed: 0,
  sinceMs: -Infinity,
  untilMs: Infinity,
}

/**
 * Counts jobs in a partition's trees of leases and bitmaps. It caches the tally of each node until that changes, loses a
 * message, or has a lease that expires. A count therefore costs what has changed since the last one, and no write pays for it.
 */
export class Tallies {
  readonly gaps: MessageGaps
  readonly #byNode = new WeakMap<object, Cached>()

  constructor(gaps: MessageGaps) {
    this.gaps = gaps
  }

  /** Fills the cache in the steps of a task, so that a following `sum` has little to do. */
  prepare<Value>(tallied: Tallied<Value>, now: number): Generator<number, void> {
    return tallied.tree.summarise(this.#summariesOf(tallied, now))
  }

  sum<Value>(tallied: Tallied<Value>, now: number, range = EVERY_OFFSET): Tally {
    const [from, to] = range
    let sum = NONE
    const isPartial = (one: Tally): boolean => {
      const isWhole = from <= one.from && one.to <= to
      if (isWhole) sum = joined(sum, one)
      return !isWhole && one.from < to && from < one.to
    }
    for (const value of from < to ? tallied.tree.search(this.#summariesOf(tallied, now), isPartial) : [])
      sum = joined(sum, tallied.tallyOf(value, range, { gaps: this.gaps, now }))
    return sum
  }

  #summariesOf<Value>({ tallyOf }: Tallied<Value>, now: number): Summaries<Value, Tally> {
    const { gaps } = this
    const context = { gaps, now }
    const get = (node: object): Tally | undefined => {
      const cached = this.#byNode.get(node)
      if (cached === undefined || now < cached.tally.sinceMs || now >= cached.tally.untilMs) return undefined
      const { tally, gapCount, version } = cached
      if (version !== gaps.version && gaps.count(tally.from, tally.to) !== gapCount) return undefined
      cached.version = gaps.version
      return tally
    }
    const set = (node: object, tally: Tally): unknown =>
      this.#byNode.set(node, { tally, gapCount: gaps.count(tally.from, tally.to), version: gaps.version })
    return { of: (value) => tallyOf(value, EVERY_OFFSET, context), join: joined, byNode: { get, set } }
  }
}

export function talliedPages(tree: Searchable<BitPage>): Tallied<BitPage> {
  return { tree, tallyOf: tallyOfPage }
}

/** Tallies the jobs whose marks have made them `unknown`. */
export function talliedMarks(tree: Searchable<MarkPage>): Tallied<MarkPage> {
  return {
    tree,
    tallyOf: (page, range, context) => {
      const { from, runEnd: to } = page
      if (to === undefined) return tallyOfPage({ from, bits: endedOf(page) }, range, context)
      return { ...NONE, from, to, count: countMessages({ from, to }, range, context.gaps) }
    },
  }
}

export function talliedLeases(tree: Searchable<Lease>): Tallied<Lease> {
  return { tree, tallyOf: tallyOfLease }
}

function tallyOfPage({ from, bits }: BitPage, [start, end]: OffsetRange, { gaps }: Context): Tally {
  const count = bitCountOf(bits & bitsWithin(from, start, end) & ~gaps.bitsAt(from))
  return { ...NONE, from, to: from + PAGE_OFFSETS, count }
}

function tallyOfLease(lease: Lease, [start, end]: OffsetRange, { gaps, now }: Context): Tally {
  const { from } = lease
  if (lease.state === 'blocked') {
    const to = lease.offsets.at(-1)! + 1
    let count = lease.offsets.length
    if (from < Math.max(start, gaps.end) || to > end)
      for (const offset of lease.offsets) if (offset < start || offset >= end || gaps.has(offset)) count--
    return { ...NONE, from, to, count, waiting: count }
  }
  const { to, until } = lease
  const count = countMessages(lease, [start, end], gaps)
  const state = stateOfLease(lease, now)
  // These are the times at which `isExpired` changes.
  const changes = [until - LEASE_MS_MAX, until]
  return {
    from,
    to,
    count,
    waiting: state === 'waiting' ? count : 0,
    active: state === 'active' || state === 'cancelling' ? count : 0,
    retrying: state === 'retrying' ? count : 0,
    due: state === 'retrying' && isExpired(until, now) ? count : 0,
    // A parked job counts even without its message, because it blocks its key until it is discarded.
    failed:
      lease.state === 'parked' ? Math.min(to, end) - Math.max(from, start) : state === 'failed' ? count : 0,
    sinceMs: changes.findLast((ms) => ms <= now) ?? -Infinity,
    untilMs: changes.find((ms) => ms > now) ?? Infinity,
  }
}

function countMessages(
  { from, to }: Pick<Tally, 'from' | 'to'>,
  [start, end]: OffsetRange,
  gaps: MessageGaps,
): number {
  const [first, last] = [Math.max(from, start), Math.min(to, end)]
  return last - first - gaps.count(first, last)
}

function joined(a: Tally, b: Tally): Tally {
  return {
    from: Math.min(a.from, b.from),
    to: Math.max(a.to, b.to),
    count: a.count + b.count,
    waiting: a.waiting + b.waiting,
    active: a.active + b.active,
    retrying: a.retrying + b.retrying,
    due: a.due + b.due,
    failed: a.failed + b.failed,
    sinceMs: Math.max(a.sinceMs, b.sinceMs),
    untilMs: Math.min(a.untilMs, b.untilMs),
  }
}
