import type { Clock } from '@sluice/foundation'

/** The unit of attempt numbers. They began as the milliseconds since the epoch, multiplied by this factor. */
export const ATTEMPTS_PER_MS = 1024
/** A higher number comes from a clock that is a century ahead. Following it could exhaust the safe integers. */
const OBSERVED_MAX = 2 ** 52

/**
 * The hybrid logical clock that orders the attempts of a consume request (ADR 3). It advances with the monotonic clock,
 * and jumps forward to any higher number that it observes. Load balancers exchange it with the read managers, so a
 * retry gets a higher number than the attempt before it, whatever the machines' wall clocks show.
 *
 * The clock starts at the cluster time, and the exchange takes place at each connect and in every health check. If a retry
 * still has the lower number, it fails with a retriable error, and the clock advances past the higher one.
 */
export class AttemptClock {
  readonly #clock: Pick<Clock, 'monotonic'>
  #hasStarted = false
  /** The attempt number at which the monotonic clock was 0. */
  #origin: number

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
    this.#origin = -this.#elapsed()
  }

  /**
   * Advances the clock to the cluster time. Only the first call counts, because a later jump of that time reaches the load
   * balancers at different moments.
   */
  start(timeMs: number): void {
    if (!this.#hasStarted) this.observe(timeMs * ATTEMPTS_PER_MS)
    this.#hasStarted = true
  }

  now(): number {
    return this.#origin + this.#elapsed()
  }

  observe(attempt: number): void {
    if (attempt <= OBSERVED_MAX) this.#origin = Math.max(this.#origin, Math.floor(attempt) - this.#elapsed())
  }

  #elapsed(): number {
    return Math.floor(this.#clock.monotonic() * ATTEMPTS_PER_MS)
  }
}
