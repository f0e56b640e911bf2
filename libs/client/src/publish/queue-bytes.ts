import { SluiceError } from '../sluice-error.js'

/** Bytes that wait to be published, of all topics together, those on their way included. */
export class QueueBytes {
  readonly #bytesMax: number
  #usedBytes = 0
  #waiters: (() => void)[] = []

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** A message that is larger than the bound finds room alone. @throws SluiceError QUEUE_FULL */
  take(bytes: number): void {
    if (this.#usedBytes > 0 && this.#usedBytes + bytes > this.#bytesMax)
      throw new SluiceError(
        'QUEUE_FULL',
        `${this.#usedBytes} bytes wait to be published already: await earlier messages, or use publishAll`,
        { retriable: true, outcome: 'no' },
      )
    this.#usedBytes += bytes
  }

  giveBack(bytes: number): void {
    this.#usedBytes -= bytes
    for (const wake of this.#waiters.splice(0)) wake()
  }

  /** True when `publishAll` may queue a message. It stops at half of the bound, which leaves room for `publish`. */
  hasRoomFor(bytes: number): boolean {
    if (this.#usedBytes === 0) return true
    return this.#usedBytes <= this.#bytesMax / 2 && this.#usedBytes + bytes <= this.#bytesMax
  }

  /** Resolves when bytes are next freed. */
  freed(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }
}
