import type { Clock } from './clock.js'

/** Spaces work evenly at a rate, for all its callers together. Unlike with a `TokenBucket`, idle time allows no burst. */
export class RateSpacer {
  /** Infinity means no limit. */
  readonly perSecond: number
  readonly #clock: Pick<Clock, 'monotonic'>
  /** The monotonic time at which the rate allows more work. */
  #freeAtMs = Number.NEGATIVE_INFINITY

  constructor(perSecond: number, clock: Pick<Clock, 'monotonic'>) {
    this.perSecond = perSecond
    this.#clock = clock
  }

  /** Counts work that is about to start, and returns the milliseconds to wait before it. */
  delayBefore(count: number): number {
    const nowMs = this.#clock.monotonic()
    return this.#reserve(count, nowMs) - nowMs
  }

  /** Counts work that is already done, and returns the milliseconds to wait before any more. */
  delayAfter(count: number): number {
    const nowMs = this.#clock.monotonic()
    this.#reserve(count, nowMs)
    return this.#freeAtMs - nowMs
  }

  /** Returns the start of the reserved time. */
  #reserve(count: number, nowMs: number): number {
    const startMs = Math.max(this.#freeAtMs, nowMs)
    this.#freeAtMs = startMs + (count / this.perSecond) * 1000
    return startMs
  }
}
