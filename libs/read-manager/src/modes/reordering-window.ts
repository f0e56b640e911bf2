import { PriorityQueue } from '@datastructures-js/priority-queue'

/** When a message came, and its own time. Milliseconds since 1970. */
interface Timed {
  readonly appendedAt: number
  readonly time: number
}

/**
 * Gives messages in the order of their times, as far as they came within the window of each other: a message is held until
 * the window after its arrival is over, and leaves with all that came until then and are dated earlier. The order follows from
 * what is stored alone, so it is the same whenever the messages are read, and whichever process reads them.
 */
export class ReorderingWindow<T extends Timed> {
  readonly #windowMs: number
  /** In the order of their arrival. */
  readonly #arrived: readonly T[]
  /** Everything that arrived before is among them. */
  readonly #completeTo: number
  readonly #heap = new PriorityQueue<T>((a, b) => a.time - b.time || a.appendedAt - b.appendedAt)
  readonly #taken = new Set<T>()
  /** The oldest that may still be held, and the first that is not in the heap. */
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

  /** The next message; `undefined` when all that are left have to wait. */
  next(): T | undefined {
    const waitMs = this.waitMs
    if (waitMs === undefined || waitMs > 0) return undefined
    const closesAt = this.#arrived[this.#oldest]!.appendedAt + this.#windowMs
    while (this.#entered < this.#arrived.length && this.#arrived[this.#entered]!.appendedAt <= closesAt)
      this.#heap.enqueue(this.#arrived[this.#entered++]!)
    const next = this.#heap.dequeue()!
    this.#taken.add(next)
    return next
  }

  /** How long the next message has to wait, 0 when it need not; `undefined` when there is none. */
  get waitMs(): number | undefined {
    while (this.#oldest < this.#arrived.length && this.#taken.has(this.#arrived[this.#oldest]!))
      this.#oldest++
    const oldest = this.#arrived[this.#oldest]
    if (oldest === undefined) return undefined
    return Math.max(oldest.appendedAt + this.#windowMs - this.#completeTo + 1, 0)
  }
}
