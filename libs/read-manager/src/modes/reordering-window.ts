import { PriorityQueue } from '@datastructures-js/priority-queue'

/** A message's arrival time and its own timestamp, in milliseconds since the epoch. */
interface Timed {
  readonly appendedAt: number
  readonly time: number
}

/**
 * Sorts messages by timestamp if they arrived within `windowMs` of each other. A message is held until `windowMs` after
 * its arrival, and is then released after all messages with earlier timestamps that arrived by then. The order depends
 * only on stored data, so it is the same whenever and by whichever process the messages are read. Messages with equal
 * timestamps keep their order of arrival, and then the order in which they are given.
 */
export class ReorderingWindow<T extends Timed> {
  readonly #windowMs: number
  /** The messages, sorted by arrival time. */
  readonly #arrived: readonly T[]
  /** Every message that arrived before this time is in `#arrived`. */
  readonly #completeTo: number
  /** Indexes into `#arrived`. They also break ties, because a heap does not keep the order of equal elements. */
  readonly #heap = new PriorityQueue<number>(
    (a, b) => this.#arrived[a]!.time - this.#arrived[b]!.time || a - b,
  )
  readonly #taken = new Set<T>()
  /**
   * The index in `#arrived` of the oldest message that `next` may not have returned yet. `#entered` is the index of the
   * first message that has not been added to `#heap`, which sorts messages by timestamp.
   */
  #oldest = 0
  #entered = 0

  constructor(parts: {
    readonly windowMs: number
    readonly messages: readonly T[]
    readonly completeTo: number
  }) {
    this.#windowMs = parts.windowMs
    this.#arrived = parts.messages.toSorted((a, b) => a.appendedAt - b.appendedAt)
    this.#completeTo = parts.completeTo
  }

  /**
   * Returns the next message in timestamp order, or undefined if all remaining messages are still held in case earlier
   * ones arrive.
   */
  next(): T | undefined {
    const waitMs = this.waitMs
    if (waitMs === undefined || waitMs > 0) return undefined
    const closesAt = this.#arrived[this.#oldest]!.appendedAt + this.#windowMs
    while (this.#entered < this.#arrived.length && this.#arrived[this.#entered]!.appendedAt <= closesAt)
      this.#heap.enqueue(this.#entered++)
    const next = this.#arrived[this.#heap.dequeue()!]!
    this.#taken.add(next)
    return next
  }

  /**
   * How long the next message is still held in case earlier ones arrive, in milliseconds. It is 0 if the message is
   * ready, and undefined if no message is left.
   */
  get waitMs(): number | undefined {
    while (this.#oldest < this.#arrived.length && this.#taken.has(this.#arrived[this.#oldest]!))
      this.#oldest++
    const oldest = this.#arrived[this.#oldest]
    if (oldest === undefined) return undefined
    return Math.max(oldest.appendedAt + this.#windowMs - this.#completeTo + 1, 0)
  }
}
