import { MESSAGES_MAX } from './options.js'
import { PrefetchWindow } from './prefetch-window.js'
import type { Registration } from './registration.js'

export interface Capacity {
  /** The maximum number of batches that handlers process concurrently. */
  readonly concurrency: number
  readonly batchSize: number
  /** The maximum number of messages to prefetch, unless the prefetch has grown. */
  readonly aheadMax: number
  /** The number of messages to which the prefetch may grow while handlers would otherwise wait for the network. */
  readonly grownMax: number
  /**
   * Whether the user set the prefetch limit `aheadMax` explicitly. If false, and the consumer's group has
   * `maxDeliveries: 1`, the consumer prefetches nothing.
   */
  readonly isAheadChosen: boolean
  /**
   * The time until which the consumer waits for new messages, in milliseconds since the epoch. After that time, it ends
   * when it has consumed all existing messages.
   */
  readonly followsUntil: number
  /** Whether the consumer shares its handlers with the consumers of other topics. */
  readonly isPooled?: boolean
}

/** The work that a consumer currently holds. */
export interface Load {
  readonly prefetched: number
  /** The number of running batches. */
  readonly running: number
  /** Whether an ack, nack or release request is queued or in flight. */
  readonly isSettling: boolean
}

interface FetchOutcome {
  /** The number of messages that the fetch returned, of the `countMax` that it asked for. */
  readonly count: number
  readonly countMax: number
  /** The consumer's work before those messages are added. */
  readonly load: Load
  readonly deliveriesMax: number
  readonly isRateLimited: boolean
}

/**
 * The lowest `maxDeliveries` with which the prefetch grows. A crash costs each prefetched message an attempt, so with a
 * lower limit all of them would be on their last attempt, and would have to run one at a time.
 */
const GROWING_DELIVERIES_MIN = 3
const LONG_POLL_MS = 20_000
/** How long a fetch waits for messages that exist but cannot be delivered yet, with `follow: false`. */
const DRAIN_POLL_MS = 500

/** Decides when a consumer fetches, how many messages, and how long the request waits. */
export class FetchPolicy {
  readonly #capacity: Capacity
  readonly #isPartitionOrdered: boolean
  readonly #isGroup: boolean
  readonly #window: PrefetchWindow
  readonly #mayGrow: boolean
  #hasBacklog: boolean
  #isRateLimited: boolean
  /** The size of the prefetch window when the last fetch was sent. */
  #askedWith = 0
  #waitsForIdle = false
  #drainPollMs = 0

  /** @param onSurplus called when the consumer should release all but this many prefetched messages */
  constructor(
    capacity: Capacity,
    { isPartitionOrdered, isGroup, leases }: Registration,
    onSurplus: (keptCount: number) => void,
  ) {
    this.#window = new PrefetchWindow({ min: capacity.aheadMax, max: capacity.grownMax }, onSurplus)
    // A surplus must be released, which older clusters cannot do, and which would stall a partition's order.
    this.#mayGrow = !isPartitionOrdered && leases?.isLegacy === false
    this.#capacity = capacity
    this.#isPartitionOrdered = isPartitionOrdered
    this.#isGroup = isGroup
    this.#isRateLimited = leases?.isRateLimited === true
    // Until its first fetch returns, a topic must not lose its turn.
    this.#hasBacklog = capacity.isPooled === true
  }

  /** Whether the last fetch returned as many messages as it asked for, so that more are probably waiting. */
  get hasBacklog(): boolean {
    return this.#hasBacklog
  }

  /** Whether the other topics of a pool wait for this consumer's next fetch, which therefore must not long-poll. */
  get isAwaited(): boolean {
    return this.#capacity.isPooled === true && this.#hasBacklog && !this.#isRateLimited
  }

  /** Whether the consumer still waits for new messages. */
  get isFollowing(): boolean {
    return Date.now() < this.#capacity.followsUntil
  }

  get waitMs(): number {
    if (this.isAwaited) return 0
    return Math.max(Math.min(this.#capacity.followsUntil - Date.now(), LONG_POLL_MS), this.#drainPollMs)
  }

  /**
   * Returns how many messages to fetch now, or 0 to fetch none.
   * @param isStarved user code has free capacity, and none of the prefetched messages can run
   * @param deliveriesMax the consumer group's current limit on delivery attempts
   */
  countFor(load: Load, isStarved: boolean, deliveriesMax: number): number {
    const { concurrency, batchSize, isAheadChosen } = this.#capacity
    const aheadMax = (this.#askedWith = this.#window.size)
    if (this.#waitsForIdle && !isIdle(load)) return 0
    const room = (concurrency - load.running) * batchSize
    // With a single attempt nothing is prefetched, because a crash would dead-letter every message that the process holds.
    if (this.#isGroup && deliveriesMax === 1 && !isAheadChosen) {
      if (load.prefetched > 0 || load.isSettling) return 0
      // The messages of one fetch may share a partition, and then only one batch of them can run.
      return Math.min(room, this.#isPartitionOrdered ? batchSize : MESSAGES_MAX)
    }
    // Prefetched messages could all start at once, and exceed the rate limit.
    if (this.#isRateLimited) return load.prefetched > 0 ? 0 : Math.min(room, MESSAGES_MAX)
    const surplus = Math.max(load.prefetched - room, 0)
    // Without a backlog, a consumer asks for less, so that a burst of messages is spread over the group's workers.
    const idle = this.#hasBacklog && concurrency > 1 ? Math.max(room - load.prefetched, 0) : 0
    if (surplus <= aheadMax / 2) return Math.min(idle + aheadMax - surplus, MESSAGES_MAX)
    return isStarved ? Math.max(Math.min(aheadMax, MESSAGES_MAX - load.prefetched), 0) : 0
  }

  /** Adapts the prefetch to a fetch response. */
  fetched({ count, countMax, load, deliveriesMax, isRateLimited }: FetchOutcome): void {
    this.#isRateLimited = isRateLimited
    const wasStarved = this.#hasBacklog && load.prefetched === 0 && load.running < this.#capacity.concurrency
    this.#hasBacklog = count >= countMax
    this.#window.received(this.#askedWith)
    if (deliveriesMax < GROWING_DELIVERIES_MIN) this.#window.shrinkTo(0)
    else if (!this.#hasBacklog) this.#window.shrinkTo(count / 2)
    else if (wasStarved && this.#mayGrow) this.#window.grow()
  }

  close(): void {
    this.#window.close()
  }

  /** Restores normal fetching after `fetchWhenIdle` or `pollForRest`. Call it for every fetch response. */
  reset(): void {
    this.#waitsForIdle = false
    this.#drainPollMs = 0
  }

  /** Delays the next fetch until the consumer has no prefetched, running or unacknowledged messages. */
  fetchWhenIdle(): void {
    this.#waitsForIdle = true
  }

  /** Makes the next fetch a short long poll. It is used with `follow: false` while undelivered messages remain. */
  pollForRest(): void {
    this.#drainPollMs = DRAIN_POLL_MS
  }
}

export function isIdle({ prefetched, running, isSettling }: Load): boolean {
  return prefetched === 0 && running === 0 && !isSettling
}
