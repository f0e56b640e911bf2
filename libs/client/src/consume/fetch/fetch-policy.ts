import { FairPrefetch } from './fair-prefetch.js'
import type { Fetched } from './fetcher.js'
import { expiriesLeft } from '../held/expiries-left.js'
import { MESSAGES_MAX } from '../options.js'
import { Overlap } from './overlap.js'
import { PrefetchWindow } from './prefetch-window.js'
import { LONG_POLL_MS } from '../../requests/idle-polls.js'
import type { Registration } from '../registration/registration.js'

/** How many messages a consumer can process and prefetch, as set by its options. */
export interface Capacity {
  /** The number of handlers that may run at once. It can change while the consumer runs, and `aheadMax` changes with it. */
  readonly concurrency: number
  readonly batchSize: number
  /** The maximum number of messages to prefetch, unless the prefetch has grown. */
  readonly aheadMax: number
  /** The number of messages to which the prefetch may grow while handlers would otherwise wait for the network. */
  readonly grownMax: number
  /**
   * `paced`: the prefetch follows the handlers' throughput. `eager`: it is `aheadMax` until a surplus is released, and
   * paced from then on. `fixed`: it is always `aheadMax`, even with `maxDeliveries: 1`. `off`: there is none.
   */
  readonly prefetch: 'paced' | 'eager' | 'fixed' | 'off'
  /** Until this time, in milliseconds since the epoch, the consumer waits for new messages. Then it drains and ends. */
  readonly followsUntil: number
  readonly throttle?: { readonly mayPrefetch: boolean } | undefined
}

/** The work that a consumer holds at one moment. */
export interface Load {
  readonly prefetched: number
  /** The number of free handlers that the consumer may fetch for. */
  readonly freeCount: number
  readonly isRunning: boolean
  readonly isIdle: boolean
  readonly isSettling: boolean
}

/**
 * The number of lease expiries that a job must be able to survive for the prefetch to grow. A crash expires the lease
 * of every prefetched message, so jobs that survive fewer would all fail, or have to run alone afterwards.
 */
const GROWING_EXPIRIES_MIN = 2
/** The delivery fields of a job on its first attempt, if the job has no `maxDeliveries` of its own. */
const NEW_JOB = { delivery_count: 1 }
/** How long a consumer does not prefetch after a response with `avoid_prefetch`. */
const AVOID_PREFETCH_MS = 5000
/** How long a fetch waits for messages that exist but cannot be delivered yet, with `follow: false`. */
const DRAIN_POLL_MS = 500
/** How long a prefetched message may wait for a handler before it is released. */
const PREFETCHED_MS_MAX = 250
/**
 * How long a message that was fetched for a free handler may wait before it is released, if that handler is no longer
 * free. It also applies to prefetched messages while `#isExposed` is true.
 */
const DISPLACED_MS_MAX = 20

/**
 * Decides how many messages a consumer fetches, and how long a fetch waits for them. A fetch asks for the messages that
 * the free handlers can start, plus the prefetch, minus the messages that are already waiting. Each response updates
 * what the policy knows about the group's limits and its backlog.
 *
 * The policy asks for no message in these cases:
 *
 * - A loop with `follow: false` has had an empty fetch while it held messages, and has not settled them yet.
 * - The consumer expects fragile jobs, and an ack, nack or release is in flight.
 * - The consumer is not starved, and more than half of its prefetch is still waiting for a handler.
 * - The consumer has no prefetch and no free handler. A `watching` topic of a pool still fetches one message, unless it
 *   is exclusive.
 *
 * A consumer has no prefetch in these cases:
 *
 * - It has `prefetch: false` or `sharedRateLimit`, or `sluice forward` is throttling it.
 * - It expects fragile jobs, or its group has a rate limit or a limit per key. A loop that sets a fixed prefetch with
 *   `aheadMax` keeps it despite fragile jobs.
 * - No handler call has recently finished within 100 ms (`PrefetchWindow`). In partition order, and for a loop, this
 *   applies only after a surplus was released.
 * - In fair order, its handlers take longer than 2 ms (`FairPrefetch`).
 *
 * A consumer expects fragile jobs in these cases:
 *
 * - Its group has `maxStalls: 0`, or `maxDeliveries: 1` without `maxStalls`.
 * - A response had `avoid_prefetch`. The first response without it that arrives at least five seconds later ends this.
 */
export class FetchPolicy {
  readonly #capacity: Capacity
  readonly #isPartitionOrdered: boolean
  readonly #isTimeOrdered: boolean
  readonly #isGroup: boolean
  readonly #window: PrefetchWindow
  readonly #fair: FairPrefetch | undefined
  readonly #mayGrow: boolean
  readonly #overlap: Overlap | undefined
  #hasBacklog = false
  #isRateLimited: boolean
  #hasKeyLimits: boolean
  /**
   * The prefetch that the latest fetch count was computed with, in messages. It is 0 if the consumer had no prefetch.
   */
  #askedWith = 0
  #permitMs = 0
  #keyPermitMs = 0
  #deliveriesMax: number
  #stallsMax: number | undefined
  /**
   * The monotonic time of the latest response with `avoid_prefetch`. The first response without that field clears it,
   * once `AVOID_PREFETCH_MS` have passed.
   */
  #warnedAt: number | undefined
  /**
   * Whether the latest response had too many jobs that would have to run alone after a crash: more than the handlers
   * and twice the initial prefetch can hold. Prefetched messages then wait only `DISPLACED_MS_MAX` for a handler before
   * they are released.
   */
  #isExposed = false
  #waitsForIdle = false
  #drainPollMs = 0

  constructor(capacity: Capacity, registration: Registration) {
    const { isPartitionOrdered, isTimeOrdered, isGroup, leases } = registration
    const { aheadMax, grownMax, prefetch } = capacity
    // In partition order the prefetch starts unpaced, because a worker has to fetch past the messages of its busy partitions
    // to find one that a free handler can start.
    const isPaced = prefetch === 'paced' && !isPartitionOrdered
    this.#window = new PrefetchWindow({ min: aheadMax, max: grownMax, isPaced })
    this.#deliveriesMax = leases?.deliveriesMax ?? Infinity
    this.#stallsMax = leases?.stallsMax
    // A larger prefetch may leave a surplus to release. That needs leases, and in partition order it would hold up the
    // partition.
    this.#mayGrow = !isPartitionOrdered && leases !== undefined
    const mayOverlap = isGroup && leases?.isUnordered === true && capacity.followsUntil === Infinity
    this.#overlap = mayOverlap ? new Overlap() : undefined
    this.#capacity = capacity
    this.#isPartitionOrdered = isPartitionOrdered
    this.#isTimeOrdered = isTimeOrdered
    this.#isGroup = isGroup
    this.#isRateLimited = leases?.isRateLimited === true
    this.#hasKeyLimits = leases?.hasKeyLimits === true
    this.#fair =
      leases?.isFair === true && prefetch !== 'fixed'
        ? new FairPrefetch(capacity.concurrency * capacity.batchSize)
        : undefined
  }

  /** The group's `maxDeliveries`, from the latest fetch response that reported it, or else from the registration. */
  get deliveriesMax(): number {
    return this.#deliveriesMax
  }

  /** Whether the group limits the rate of deliveries, in total or for each key. */
  get hasRateLimit(): boolean {
    return this.#isRateLimited || this.#keyPermitMs > 0
  }

  /** Whether the group limits its total rate of deliveries. */
  get isRateLimited(): boolean {
    return this.#isRateLimited
  }

  /** The time between two deliveries at the group's rate limit. */
  get permitMs(): number {
    return this.#permitMs
  }

  /** Whether more messages are probably waiting, as they are after a fetch that returned as many as it asked for. */
  get hasBacklog(): boolean {
    return this.#hasBacklog
  }

  /** Whether a crash could dead-letter the messages that the consumer receives next. */
  get expectsFragile(): boolean {
    return this.#warnedAt !== undefined || expiriesLeft(NEW_JOB, this) === 0
  }

  /** Whether the consumer fetches only for free handlers, because a crash could dead-letter every job that it holds. */
  get avoidsPrefetch(): boolean {
    return this.expectsFragile && this.#isGroup && this.#capacity.prefetch !== 'fixed'
  }

  /**
   * Whether a fetch should send `starts_at_once` when a free handler waits for each of its messages.
   */
  get promisesStarts(): boolean {
    return (this.#warnedAt !== undefined || this.#stallsMax === 0) && this.avoidsPrefetch
  }

  /**
   * Whether the group has partition or time order, in which a message that was fetched for a free handler may still
   * have to wait for running messages.
   */
  get isSequential(): boolean {
    return this.#isPartitionOrdered || this.#isTimeOrdered
  }

  /**
   * Whether two long polls should be in flight, each for half of the messages. Their responses can arrive in either
   * order.
   */
  get overlaps(): boolean {
    if (this.#hasBacklog || this.#overlap?.isWanted !== true) return false
    const { concurrency, throttle } = this.#capacity
    const isLimited = this.#isRateLimited || this.#hasKeyLimits || throttle !== undefined
    return concurrency > 1 && !isLimited && !this.expectsFragile
  }

  /** How long the messages of the latest fetch may wait for a handler, in milliseconds. */
  get holdMs(): number {
    // In time order a message is held without a limit, because after a release it would be redelivered as a late message.
    if (this.#isTimeOrdered) return Infinity
    // In partition order a release would not help a prefetched message, because only this member receives its partition.
    if (this.#isPartitionOrdered && this.#askedWith > 0) return Infinity
    // With a rate limit, a message may wait for at least the interval between two deliveries, because no other worker
    // could receive it sooner after a release.
    if (this.hasRateLimit && !this.promisesStarts)
      return Math.max(this.#permitMs, this.#keyPermitMs, PREFETCHED_MS_MAX)
    return this.#askedWith > 0 && !this.#isExposed ? PREFETCHED_MS_MAX : DISPLACED_MS_MAX
  }

  get isFollowing(): boolean {
    return Date.now() < this.#capacity.followsUntil
  }

  get waitMs(): number {
    return Math.max(Math.min(this.#capacity.followsUntil - Date.now(), LONG_POLL_MS), this.#drainPollMs)
  }

  /** The group's `maxStalls`, as of the latest fetch. */
  get stallsMax(): number | undefined {
    return this.#stallsMax
  }

  /**
   * Returns how many messages to fetch now, or 0 to fetch none.
   * @param isStarved user code has free capacity, and none of the prefetched messages can run
   * @param countMin the number of messages that a consumer without a prefetch fetches even if no handler is free
   */
  countFor(load: Load, isStarved: boolean, countMin = 0): number {
    const { concurrency, batchSize, throttle } = this.#capacity
    const prefetch = throttle?.mayPrefetch === false ? 'off' : this.#capacity.prefetch
    if (this.#waitsForIdle && !load.isIdle) return 0
    const { avoidsPrefetch } = this
    // The fetch waits for the requests in flight. Otherwise one crash could dead-letter both the next job and a fragile job
    // whose ack has not arrived.
    if (avoidsPrefetch && load.isSettling) return 0
    // A group with limits gets no prefetch, because prefetched messages could all start at once and exceed a rate limit.
    // They would also occupy their keys' slots.
    const isOff = prefetch === 'off' || avoidsPrefetch || this.#isRateLimited || this.#hasKeyLimits
    const { limit } = this.#window
    // More than half of the prefetch limit is still waiting. This check comes before `size`, which reads the clock, because
    // fast handlers return here for most messages.
    if (!isStarved && load.prefetched - load.freeCount * batchSize > limit / 2) return 0
    const aheadMax = (this.#askedWith = isOff
      ? 0
      : Math.min(this.#window.size, this.#fair?.countMax ?? Infinity))
    if (isOff) return Math.min(this.#neededCount(load, isStarved, countMin), MESSAGES_MAX)
    if (aheadMax === 0) return Math.min(this.#neededCount(load, isStarved, countMin), limit)
    // `room` is how many messages the free handlers take. If the handlers are fast enough for the full prefetch limit,
    // every free handler counts, even in partition order, because they also finish a single partition's messages in
    // time.
    const room = aheadMax === limit ? load.freeCount * batchSize : this.roomOf(load.freeCount)
    const surplus = Math.max(load.prefetched - room, 0)
    if (surplus > aheadMax / 2)
      return isStarved ? Math.max(Math.min(aheadMax, MESSAGES_MAX - load.prefetched), 0) : 0
    const count = Math.max(room - load.prefetched, 0) + aheadMax - surplus
    // Without a backlog, a consumer asks for less, so that a burst of messages is spread over the group's workers.
    return Math.min(count, this.#hasBacklog && concurrency > 1 ? MESSAGES_MAX : limit - surplus)
  }

  /** Returns how many messages of one fetch this many free handlers are certain to start. */
  roomOf(freeCount: number): number {
    // In partition order only one handler counts, because the messages may share a partition, which runs one batch at a
    // time.
    return (this.#isPartitionOrdered ? Math.min(freeCount, 1) : freeCount) * this.#capacity.batchSize
  }

  /**
   * Adapts to a fetch response, and undoes `fetchWhenIdle` and `pollForRest`.
   * @param load the consumer's work before the response's messages are added
   */
  fetched(fetched: Fetched, countMax: number, load: Load): void {
    const { messages, max_deliveries, rate_limit, key_concurrency, key_rate_limit } = fetched
    this.#hasKeyLimits = (key_concurrency ?? key_rate_limit) !== undefined
    this.#keyPermitMs = 1000 / (key_rate_limit ?? Infinity)
    const wasStarved = this.#hasBacklog && load.prefetched === 0 && load.freeCount > 0
    this.#hasBacklog = messages.length >= countMax
    this.#overlap?.fetched(fetched, this.#hasBacklog)
    if (wasStarved && this.#hasBacklog && !load.isRunning) this.#window.resume()
    this.#deliveriesMax = max_deliveries ?? this.#deliveriesMax
    this.#stallsMax = fetched.max_stalls
    if (fetched.avoid_prefetch === true) this.#warnedAt = performance.now()
    else if (this.#warnedAt !== undefined && performance.now() - this.#warnedAt >= AVOID_PREFETCH_MS)
      this.#warnedAt = undefined
    this.#isRateLimited = rate_limit !== undefined
    this.#permitMs = 1000 / (rate_limit ?? Infinity)
    this.#waitsForIdle = false
    this.#drainPollMs = 0
    if (expiriesLeft(NEW_JOB, this) < GROWING_EXPIRIES_MIN) this.#window.shrinkTo(0)
    else if (!this.#hasBacklog) this.#window.shrinkTo(messages.length / 2)
    else if (wasStarved && this.#mayGrow && this.#askedWith >= this.#window.limit) this.#window.grow()
    this.#limitExposure(messages)
  }

  finished(count: number, startedAt: number): void {
    this.#window.finished(count, startedAt)
    this.#fair?.finished(performance.now() - startedAt)
  }

  /** Adapts to a change of the concurrency. */
  resize(): void {
    const { concurrency, batchSize, aheadMax } = this.#capacity
    this.#window.restartAt(aheadMax)
    if (this.#fair !== undefined) this.#fair.runningMax = concurrency * batchSize
  }

  surplusReleased(): void {
    this.#window.surplusReleased()
    this.expectBacklog()
  }

  /** Assumes a backlog until the next fetch returns. */
  expectBacklog(): void {
    this.#hasBacklog = true
  }

  /** Delays the next fetch until the consumer has no prefetched, running or unacknowledged messages. */
  fetchWhenIdle(): void {
    this.#waitsForIdle = true
  }

  /** Makes the next fetch a short long poll. It is used with `follow: false` while undelivered messages remain. */
  pollForRest(): void {
    this.#drainPollMs = DRAIN_POLL_MS
  }

  /**
   * Limits the prefetched jobs that would have to run alone after a crash to about `aheadMax`. It shrinks the prefetch,
   * and assumes that later responses have the same share of such jobs as these messages.
   */
  #limitExposure(messages: Fetched['messages']): void {
    const { aheadMax, concurrency, batchSize } = this.#capacity
    let count = 0
    for (const job of messages) if (expiriesLeft(job, this) < GROWING_EXPIRIES_MIN) count++
    this.#isExposed = count > concurrency * batchSize + 2 * aheadMax
    if (count > 0) this.#window.shrinkTo((aheadMax * messages.length) / count)
  }

  #neededCount({ prefetched, freeCount }: Load, isStarved: boolean, countMin: number): number {
    return prefetched > 0 && !isStarved ? 0 : Math.max(this.roomOf(freeCount), countMin)
  }
}
