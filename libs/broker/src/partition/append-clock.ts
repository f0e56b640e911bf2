import type { Clock } from '@sluice/foundation'

/** The pace of append times while the clock is behind them. */
const CATCH_UP_PACE = 0.5

/**
 * The clock by which a partition's leader appends. It never goes back: when the clock of the broker does, or is behind that of
 * an earlier leader, this one goes on at half its pace until both agree.
 */
export class AppendClock {
  readonly #clock: Clock
  #newestMs = 0
  /** Monotonic milliseconds. */
  #readAt: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#readAt = clock.monotonic()
  }

  /**
   * Milliseconds since 1970.
   * @param appendedAt the newest append time that is in the log
   */
  read(appendedAt: number): number {
    const readAt = this.#clock.monotonic()
    const least = this.#newestMs + (readAt - this.#readAt) * CATCH_UP_PACE
    const ms = Math.max(this.#clock.now(), Math.floor(least), appendedAt)
    // What is less than a millisecond adds up until the next one.
    if (ms > this.#newestMs) {
      this.#newestMs = ms
      this.#readAt = readAt
    }
    return ms
  }
}
