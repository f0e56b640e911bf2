import { type ConsumerLeases, NO_HISTORY } from '@sluice/partition'
import { undecidedIn } from '../reading/batch-deadlines.js'
import type { MessageRange } from '../reading/gaps.js'
import type { OrderPass, PassParts, Step } from './lease-step.js'
import type { RangePass } from './range-pass.js'

/** Messages per lease operation. */
export const LEASED_AT_ONCE = 1000
/**
 * The limits on loading pages for jobs with distant offsets. A request loads up to `atOnce` pages in parallel. After
 * `roundsMax` such rounds, it loads only what it needs to lease its first job.
 */
const LOADS = { atOnce: 8, roundsMax: 4 } as const
/** How many lease operations of one request may find only offsets that compaction has removed. */
const EMPTY_LEASES_MAX = 100
/**
 * How many fragile jobs (those that one expired lease would fail) a request skips. Every job may be fragile, so the
 * request could otherwise read the whole backlog.
 */
const FRAGILE_SKIPPED_MAX = 250

/** Chosen jobs with consecutive offsets. `rank` is the lowest index that any of them has in the order of delivery. */
interface Run {
  readonly from: number
  to: number
  rank: number
}

type JobReader = Pick<PassParts['reader'], 'peek' | 'load'>

interface FiledJob {
  readonly offset: number
}

/** The steps of a lease request whose order chooses scattered jobs from the lists in the lease table. */
export abstract class FiledPass<Job extends FiledJob> implements OrderPass {
  protected readonly parts: PassParts
  protected readonly ranges: RangePass
  readonly #reader: JobReader
  #loadRounds = 0
  #emptyLeases = 0
  #fragileCount = 0

  constructor(parts: PassParts, ranges: RangePass, reader: JobReader = parts.reader) {
    this.#reader = reader
    this.parts = parts
    this.ranges = ranges
  }

  abstract step(): Step

  /**
   * Returns false, because the operation that leases jobs from the lease table's lists cannot report deleted messages.
   * Those get a response of their own.
   */
  canReportDeleted(): boolean {
    return false
  }

  protected served?(job: Job, leases: ConsumerLeases): void

  /**
   * Leaves the jobs at these offsets out of the request's later steps. Returns how many jobs it has left out, or how
   * many keys if keys take turns.
   */
  protected abstract hold(jobs: readonly Job[], offsets: ReadonlySet<number>): number

  /** Leases as long a prefix of the jobs as is in memory and fits into the response. */
  protected leaseFiled(jobs: readonly Job[], leases: ConsumerLeases, now: number): Step {
    const { leader, request, leased } = this.parts
    const known = this.ranges.knownFragile
    const skipped = known && jobs.filter(({ offset }) => known.at(offset, request) !== undefined)
    if (skipped !== undefined && skipped.length > 0)
      return this.#isolate(jobs, new Set(skipped.map(({ offset }) => offset)), leases, now)
    const runs = runsOf(jobs)
    const ranges: MessageRange[] = []
    const batches = new Set<Uint8Array>()
    let bytesLeft = request.bytesMax - leased.bytes
    for (const { from, to, rank } of runs) {
      const bounds = { messagesMax: to - from, bytesMax: bytesLeft, end: to, withProposed: leader.projection }
      const { range, missing } = this.#reader.peek(leader.replica, from, bounds)
      const isOnly = jobs.length === 1 && leased.count === 0
      if (missing !== undefined && (isOnly || this.#loadRounds < LOADS.roundsMax))
        return this.#load(runs.slice(ranges.length))
      if (range?.uncutBytes !== undefined) bytesLeft -= range.uncutBytes
      else
        for (const batch of range?.batches ?? []) {
          if (!batches.has(batch)) bytesLeft -= batch.length
          batches.add(batch)
        }
      if (range?.to === to && (bytesLeft >= 0 || isOnly)) ranges.push(range)
      else if (jobs.length === 1) return 'done'
      else return this.leaseFiled(jobs.slice(0, rank > 0 ? rank : jobs.length >> 1), leases, now)
    }
    return this.#lease(jobs, ranges, leases, now)
  }

  #lease(jobs: readonly Job[], ranges: readonly MessageRange[], leases: ConsumerLeases, now: number): Step {
    const { leased } = this.parts
    let overdue: number[] | undefined
    for (const range of ranges) {
      const offset = leased.firstOverdue(range)
      if (offset !== undefined) (overdue ??= []).push(offset)
    }
    // Overdue jobs use neither their keys' turns nor their permits.
    if (overdue !== undefined)
      return (
        this.#avoidUndecided(jobs, ranges, leases, now) ?? this.ranges.expire(overdue.sort((a, b) => a - b))
      )
    const fragile = this.#fragileIn(ranges)
    if (fragile !== undefined) return this.#isolate(jobs, fragile, leases, now)
    const countBefore = leased.count
    const gaps = leased.leaseFiled(ranges, now)
    for (const job of jobs)
      if (!gaps.some(({ from, to }) => from <= job.offset && job.offset < to)) this.served?.(job, leases)
    if (leased.count > countBefore) return 'continue'
    if (++this.#emptyLeases < EMPTY_LEASES_MAX) return leased.committed().then(() => 'continue')
    leased.hasMore = leased.count === 0
    return 'done'
  }

  /**
   * Handles the jobs that can neither start nor expire until the cluster time is confirmed. It leases the jobs before
   * the first of them, or skips them if one comes first. Returns `undefined` if there are none.
   */
  #avoidUndecided(
    jobs: readonly Job[],
    ranges: readonly MessageRange[],
    leases: ConsumerLeases,
    now: number,
  ): Step | undefined {
    const { leader } = this.parts
    const undecided = new Set(ranges.flatMap((range) => Array.from(undecidedIn(range, leader.replica.clock))))
    const first = jobs.findIndex(({ offset }) => undecided.has(offset))
    if (first === -1) return undefined
    if (first > 0) return this.leaseFiled(jobs.slice(0, first), leases, now)
    return this.ranges.afterUndecided(this.hold(jobs, undecided))
  }

  /** Returns the offsets of the jobs that must run alone, or `undefined` if there are none. */
  #fragileIn(ranges: readonly MessageRange[]): ReadonlySet<number> | undefined {
    let offsets: Set<number> | undefined
    for (const range of ranges)
      for (const { from, to } of this.ranges.fragileIn(range) ?? [])
        for (let offset = from; offset < to; offset++) (offsets ??= new Set()).add(offset)
    return offsets
  }

  /**
   * Leases the jobs before the first fragile job (one that a single expired lease would fail), which must run alone. If
   * that job comes first, an idle worker receives it, and a busy worker does not.
   */
  #isolate(jobs: readonly Job[], fragile: ReadonlySet<number>, leases: ConsumerLeases, now: number): Step {
    const { leased } = this.parts
    const first = jobs.findIndex(({ offset }) => fragile.has(offset))
    if (first > 0) return this.leaseFiled(jobs.slice(0, first), leases, now)
    const { offset } = jobs[0]!
    const [countBefore, deferredBefore] = [leased.count, this.ranges.deferredCount]
    const step = this.ranges.lease({ from: offset, to: offset + 1, earlier: NO_HISTORY }, leases, now)
    if (leased.count > countBefore) this.served?.(jobs[0]!, leases)
    if (this.ranges.deferredCount === deferredBefore) return step
    this.#fragileCount += this.hold(jobs, fragile)
    return this.#fragileCount < FRAGILE_SKIPPED_MAX ? step : 'done'
  }

  async #load(runs: readonly Run[]): Promise<'continue'> {
    const { leader, request } = this.parts
    const loads: Promise<void>[] = []
    this.#loadRounds++
    for (const { from, to } of runs) {
      const bounds = {
        messagesMax: to - from,
        bytesMax: request.bytesMax,
        end: to,
        isWhole: true,
        withProposed: leader.projection,
      }
      const { missing } = this.#reader.peek(leader.replica, from, bounds)
      if (missing !== undefined && loads.push(this.#reader.load(leader.replica, missing)) === LOADS.atOnce)
        break
    }
    await Promise.all(loads)
    return 'continue'
  }
}

/**
 * Groups jobs into runs of consecutive offsets. The runs are sorted by rank, so all jobs before a run's rank are in
 * earlier runs.
 */
function runsOf(jobs: readonly FiledJob[]): readonly Run[] {
  const runs: Run[] = []
  const singles = jobs.map(({ offset }, rank) => ({ from: offset, to: offset + 1, rank }))
  for (const single of singles.sort((a, b) => a.from - b.from)) {
    const last = runs.at(-1)
    if (last?.to !== single.from) runs.push(single)
    else {
      last.to = single.to
      last.rank = Math.min(last.rank, single.rank)
    }
  }
  return runs.sort((a, b) => a.rank - b.rank)
}
