import type { Clock } from '@sluice/foundation'

const BULK_FROM_BYTES = 64 * 1024
const BULK_UNTIL_BYTES = 16 * 1024
const AVERAGED_BATCHES = 16
const PAUSE_MS_MAX = 1000

/**
 * Detects a bulk load: a steady stream of large batches. Preallocation saves a metadata update for each batch, but
 * writes every byte twice, so it pays only for small batches.
 */
export class WriteLoad {
  readonly #clock: Clock
  /** Exponential moving average of the batch size. */
  #averageBytes = 0
  #lastBatchMs = 0
  #isBulk = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isBulk(): boolean {
    return this.#isBulk && this.#clock.monotonic() - this.#lastBatchMs <= PAUSE_MS_MAX
  }

  addBatch(sizeBytes: number): void {
    this.#averageBytes += (sizeBytes - this.#averageBytes) / AVERAGED_BATCHES
    this.#isBulk = this.#averageBytes >= (this.#isBulk ? BULK_UNTIL_BYTES : BULK_FROM_BYTES)
    if (this.#isBulk) this.#lastBatchMs = this.#clock.monotonic()
  }
}
