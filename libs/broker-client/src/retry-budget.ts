import { backoffMs, delay, type Random, systemClock, TokenBucket } from '@sluice/foundation'

/** Enough for a dozen requests to retry at the usual rate throughout an election. */
const BURST = 200
const RETRIES_PER_SECOND = 50
const SLOW_BACKOFF = { firstMs: 100, maxMs: 2000 }

/**
 * Limits how many retries of a process may follow their failure quickly. A retry beyond the budget is delayed, but never
 * dropped. A few failing requests therefore recover at once, and thousands do not overload the brokers.
 */
export class RetryBudget {
  readonly #tokens = new TokenBucket(BURST)
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns false if the retry must wait for `slowDelayMs`. */
  take(): boolean {
    this.#tokens.refill(systemClock.monotonic(), RETRIES_PER_SECOND)
    return this.#tokens.take(1)
  }

  /** Doubles with each step from 0. Jitter shortens the delay by up to half. */
  slowDelayMs(step: number): number {
    return (backoffMs(step, SLOW_BACKOFF) * (1 + this.#random.next())) / 2
  }

  /** Waits before the next round of a loop that retries without a deadline. An abort ends the wait without an error. */
  async pause(usualMs: number, signal?: AbortSignal): Promise<void> {
    await delay(this.take() ? usualMs : this.slowDelayMs(Infinity), signal).catch(() => undefined)
  }
}
