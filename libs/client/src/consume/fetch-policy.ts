import { MESSAGES_MAX } from './options.js'
import type { Registration } from './registration.js'

export interface Capacity {
  /** The maximum number of batches that handlers process concurrently. */
  readonly concurrency: number
  readonly batchSize: number
  /** The maximum number of messages to prefetch. */
  readonly aheadMax: number
  /**
   * Whether the user set the prefetch limit `aheadMax` explicitly. If false, and the consumer's group has
   * `maxDeliveries: 1`, the consumer prefetches nothing.
   */
  readonly isAheadChosen: boolean
  /**
   * Whether the consumer keeps waiting for new messages. If false, it ends when it has consumed all existing messages.
   */
  readonly follows: boolean
}

/** The work that a consumer currently holds. */
export interface Load {
  readonly prefetched: number
  /** The number of running batches. */
  readonly running: number
  /** Whether an ack, nack or release request is queued or in flight. */
  readonly isSettling: boolean
}

const LONG_POLL_MS = 20_000
/** How long a fetch waits for messages that exist but cannot be delivered yet, with `follow: false`. */
const DRAIN_POLL_MS = 500

/** Decides when a consumer fetches, how many messages, and how long the request waits. */
export class FetchPolicy {
  /** Whether the last fetch returned as many messages as it asked for, so that more are probably waiting. */
  hasBacklog = false
  readonly #capacity: Capacity
  readonly #isPartitionOrdered: boolean
  readonly #isGroup: boolean
  #waitsForIdle = false
  #drainPollMs = 0

  constructor(capacity: Capacity, { isPartitionOrdered, isGroup }: Registration) {
    this.#capacity = capacity
    this.#isPartitionOrdered = isPartitionOrdered
    this.#isGroup = isGroup
  }

  get waitMs(): number {
    return this.#capacity.follows ? LONG_POLL_MS : this.#drainPollMs
  }

  /**
   * Returns how many messages to fetch now, or 0 to fetch none.
   * @param isStarved user code has free capacity, and none of the prefetched messages can run
   * @param deliveriesMax the consumer group's current limit on delivery attempts
   */
  countFor(load: Load, isStarved: boolean, deliveriesMax: number): number {
    const { concurrency, batchSize, aheadMax, isAheadChosen } = this.#capacity
    if (this.#waitsForIdle && !isIdle(load)) return 0
    const room = (concurrency - load.running) * batchSize
    // With a single attempt nothing is prefetched, because a crash would dead-letter every message that the process holds.
    if (this.#isGroup && deliveriesMax === 1 && !isAheadChosen) {
      if (load.prefetched > 0 || load.isSettling) return 0
      // The messages of one fetch may share a partition, and then only one batch of them can run.
      return Math.min(room, this.#isPartitionOrdered ? batchSize : MESSAGES_MAX)
    }
    const surplus = Math.max(load.prefetched - room, 0)
    // Without a backlog, a consumer asks for less, so that a burst of messages is spread over the group's workers.
    const idle = this.hasBacklog && concurrency > 1 ? Math.max(room - load.prefetched, 0) : 0
    if (surplus <= aheadMax / 2) return Math.min(idle + aheadMax - surplus, MESSAGES_MAX)
    return isStarved ? Math.max(Math.min(aheadMax, MESSAGES_MAX - load.prefetched), 0) : 0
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
