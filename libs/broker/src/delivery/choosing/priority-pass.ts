import { endedWithin, systemClock } from '@sluice/foundation'
import type { Available, ConsumerLeases, Rank } from '@sluice/partition'
import { FiledPass, LEASED_AT_ONCE } from './filed-pass.js'
import { lastAttemptOf } from '../leasing/last-attempts.js'
import type { Next, PassParts, Step } from './lease-step.js'
import { hasUnfiled, type PriorityFiling } from '../filing/priority-filing.js'
import { PriorityReadAhead } from './priority-read-ahead.js'
import type { RangePass } from './range-pass.js'
import { type RankedRange, rankedRanges } from './ranked-jobs.js'
import { withheldFor } from './withheld-jobs.js'

/**
 * How long one request waits for new jobs to be filed (indexed by priority). It then returns, and the read manager
 * repeats it.
 */
export const FILING_WAIT_MS = 250
/**
 * How long after the start of a backlog's filing (indexing by priority) requests still wait for it. They then choose
 * among the jobs that are filed so far.
 */
const CATCH_UP_MS = 3000
/** How many steps of one request may lease nothing. */
const EMPTY_STEPS_MAX = 2000

/**
 * True if the request must choose by priority: its order is `any`, and either the lease table has prioritised jobs or a
 * new message may have a priority.
 */
export function hasPriorities({ leader, request }: PassParts, leases: ConsumerLeases): boolean {
  return request.order === 'any' && (leases.priorities !== undefined || hasUnfiled(leader, leases))
}

/** The steps of a lease request in the order `any`, while jobs have priorities. Equal priorities are in offset order. */
export class PriorityPass extends FiledPass<Rank> {
  readonly #filing: PriorityFiling
  readonly #readAhead: PriorityReadAhead
  /**
   * The end of the messages that could be leased when the request began. The request waits only for the jobs before
   * this offset to be indexed by priority.
   */
  readonly #end: number
  /** The end of each job or range that this request has deferred, by its first offset. */
  readonly #skipped = new Map<number, number>()
  #hasWaited = false
  #stepCount = 0

  constructor(parts: PassParts, ranges: RangePass, filing: PriorityFiling) {
    const readAhead = new PriorityReadAhead(parts)
    super(parts, ranges, readAhead)
    this.#readAhead = ranges.readAhead = readAhead
    this.#filing = filing
    this.#end = parts.leader.projection.stableOffset
  }

  step(): Step {
    const { leader, request, leased } = this.parts
    if (leased.liveCount >= request.messagesMax) return 'done'
    if (++this.#stepCount > EMPTY_STEPS_MAX + leased.count) return this.#endEarly()
    const catchUp = this.#filing.file()
    if (
      catchUp !== undefined &&
      this.#filing.isPending(this.#end) &&
      systemClock.monotonic() - catchUp.startedMs < CATCH_UP_MS
    )
      return this.#awaitFiling(catchUp.ended)
    // The clock is read again, because `file()` has advanced the lease index to a later time than this step began with.
    // Returning to an earlier time would make the index reschedule its leases.
    const now = leader.replica.appendTime
    if (now >= leased.expiresAt) return 'done'
    const leases = leader.projection.leases(request.consumerId, now)
    const withheld = leased.count === 0 ? withheldFor(leader, request, leases) : undefined
    if (withheld !== undefined && !this.#skipped.has(withheld.from))
      return this.#leaseRange(withheld, leases, now)
    const [range] = rankedRanges(leader, leases, 1, this.#skipped)
    const jobs = this.#listedBefore(range, leases)
    if (jobs.length > 0) return this.leaseFiled(jobs, leases, now)
    if (range !== undefined) return this.#leaseRange(this.#preferIsolated(range, leases), leases, now)
    return catchUp === undefined ? this.ranges.end() : this.#awaitFiling(catchUp.ended)
  }

  protected override served({ offset }: Rank): void {
    this.#readAhead.delivered(offset)
  }

  protected hold(_jobs: readonly Rank[], offsets: ReadonlySet<number>): number {
    for (const offset of offsets) this.#skipped.set(offset, offset + 1)
    return offsets.size
  }

  #listedBefore(
    range: RankedRange | undefined,
    { priorities, roomForPrioritised }: ConsumerLeases,
  ): readonly Rank[] {
    const { request, leased } = this.parts
    const countMax = Math.min(request.messagesMax - leased.liveCount, roomForPrioritised, LEASED_AT_ONCE)
    const jobs = priorities?.listed(countMax + this.#skipped.size, range) ?? []
    return this.#skipped.size === 0
      ? jobs
      : jobs.filter(({ offset }) => !this.#skipped.has(offset)).slice(0, countMax)
  }

  /**
   * Returns the range to lease instead of `first`: for an idle worker, a last attempt that must run alone goes before
   * the other redeliveries of its priority. `OffsetPass` gives the reason.
   */
  #preferIsolated(first: RankedRange, leases: ConsumerLeases): RankedRange {
    const { leader, request, leased } = this.parts
    if (request.hasOthers || leased.count > 0 || request.sharesLast !== true) return first
    const isolated = rankedRanges(leader, leases, request.messagesMax, this.#skipped).find(
      ({ priority, earlier }) =>
        priority === first.priority &&
        earlier?.isolation === 'required' &&
        lastAttemptOf(request, earlier) === 'alone',
    )
    return isolated ?? first
  }

  #leaseRange(range: Available, leases: ConsumerLeases, now: number): Step {
    const deferredBefore = this.ranges.deferredCount
    const step = this.ranges.lease(range, leases, now)
    if (this.ranges.deferredCount > deferredBefore) this.#skipped.set(range.from, this.ranges.deferredTo)
    return step
  }

  #awaitFiling(ended: Promise<void>): Step {
    if (this.#hasWaited || this.parts.leased.count > 0) return this.#endEarly()
    this.#hasWaited = true
    return Promise.race([ended, endedWithin([ended], FILING_WAIT_MS)]).then(() => 'continue')
  }

  #endEarly(): Next {
    const { leased } = this.parts
    leased.hasMore = leased.count === 0
    return 'done'
  }
}
