/**
 * The longest time for which prefetched messages may delay the start of a newly arrived message with another key. It is
 * about the duration of one fetch.
 */
const DELAY_MS_MAX = 2
/** The weight of the newest handler call in the average duration. */
const WEIGHT = 1 / 16

/** Limits the prefetch in fair order, where every prefetched message runs before the message of a key that arrives later. */
export class FairPrefetch {
  /** The number of messages that all handlers process at once. */
  runningMax: number
  #handlerMs: number | undefined

  constructor(runningMax: number) {
    this.runningMax = runningMax
  }

  get countMax(): number {
    const rounds = Math.floor(DELAY_MS_MAX / (this.#handlerMs ?? Infinity))
    return rounds === 0 ? 0 : rounds * this.runningMax
  }

  finished(durationMs: number): void {
    this.#handlerMs = durationMs * WEIGHT + (this.#handlerMs ?? durationMs) * (1 - WEIGHT)
  }
}
