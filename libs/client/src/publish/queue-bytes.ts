import { SluiceError } from '../sluice-error.js'

/** Counts the bytes in the publish queues of all topics, including requests in flight. */
export class QueueBytes {
  readonly #bytesMax: number
  #usedBytes = 0
  #waiters: (() => void)[] = []

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /**
   * Reserves space in the publish queue for a message. A message above the limit is accepted if the queue is empty.
   * @throws SluiceError QUEUE_FULL
   */
  take(bytes: number): void {
    if (this.#usedBytes > 0 && this.#usedBytes + bytes > this.#bytesMax)
      throw new SluiceError(
        'QUEUE_FULL',
        `the publish queue is full (${this.#usedBytes} bytes); await earlier publishes, or use publishAll()`,
        { retriable: true, outcome: 'no' },
      )
    this.#usedBytes += bytes
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes
    for (const wake of this.#waiters.splice(0)) wake()
  }

  /**
   * Returns whether `publishAll` may queue a message of this size. `publishAll` stops at half of the queue's limit, to
   * leave room for `publish` calls.
   */
  hasRoomFor(bytes: number): boolean {
    if (this.#usedBytes === 0) return true
    return this.#usedBytes <= this.#bytesMax / 2 && this.#usedBytes + bytes <= this.#bytesMax
  }

  /** Resolves the next time that space in the publish queue is freed. */
  freed(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }
}
