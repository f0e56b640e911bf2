/** A batch's exclusive right to be decompressed. */
export interface DecompressionSlot {
  /** Frees the slot. The batch's bytes count against the queue's limit until the returned function is first called. */
  readonly end: (heldBytes: number) => () => void
}

/**
 * Lets one batch at a time be decompressed, and pauses while too many decompressed bytes wait for their commit. Clients
 * are served round-robin, so more connections do not get a client more turns.
 */
export class DecompressionQueue {
  readonly #heldBytesMax: number
  readonly #waiting = new Map<string, ((slot: DecompressionSlot) => void)[]>()
  #heldBytes = 0
  #isBusy = false

  constructor(heldBytesMax: number) {
    this.#heldBytesMax = heldBytesMax
  }

  acquire(client: string): Promise<DecompressionSlot> {
    return new Promise((resolve) => {
      const waiters = this.#waiting.get(client) ?? []
      waiters.push(resolve)
      this.#waiting.set(client, waiters)
      this.#startNext()
    })
  }

  #startNext(): void {
    if (this.#isBusy || this.#heldBytes >= this.#heldBytesMax || this.#waiting.size === 0) return
    const [client, waiters] = this.#waiting.entries().next().value!
    this.#isBusy = true
    waiters.shift()!({
      end: (heldBytes) => {
        this.#waiting.delete(client)
        if (waiters.length > 0) this.#waiting.set(client, waiters)
        this.#isBusy = false
        this.#hold(heldBytes)
        let isHeld = true
        return () => {
          if (isHeld) this.#hold(-heldBytes)
          isHeld = false
        }
      },
    })
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes
    this.#startNext()
  }
}
