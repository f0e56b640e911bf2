import { Rotation } from '@sluice/foundation'

/** A batch's exclusive right to be decompressed. */
export interface DecompressionSlot {
  /** Frees the slot, and must be called once. The batch's bytes count against the queue's limit until the returned function is first called. */
  readonly end: (heldBytes: number) => () => void
}

interface Batch {
  readonly client: string
  readonly start: (slot: DecompressionSlot) => void
}

/**
 * Lets one batch at a time be decompressed, and pauses while too many decompressed bytes wait for their commit. Clients
 * are served round-robin, so more connections do not get a client more turns.
 */
export class DecompressionQueue {
  readonly #heldBytesMax: number
  /** The running batch stays first, so that the clients that arrive meanwhile go before its client's next batch. */
  readonly #batches = new Rotation<Batch>(({ client }) => client)
  #heldBytes = 0
  #isBusy = false

  constructor(heldBytesMax: number) {
    this.#heldBytesMax = heldBytesMax
  }

  acquire(client: string): Promise<DecompressionSlot> {
    return new Promise((start) => {
      this.#batches.push({ client, start })
      this.#startNext()
    })
  }

  #startNext(): void {
    const { first } = this.#batches
    if (this.#isBusy || this.#heldBytes >= this.#heldBytesMax || first === undefined) return
    this.#isBusy = true
    first.start({
      end: (heldBytes) => {
        this.#batches.shift()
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
