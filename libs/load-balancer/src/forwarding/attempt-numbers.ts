import { type Clock, systemRandom, type Random } from '@sluice/foundation'

/** The limit regardless of the number of managers. Each request reserves this many attempt numbers. */
export const ATTEMPTS_PER_REQUEST = 64
const REQUESTS_PER_MS = 16
/** After a larger step back, the numbers follow the clock, so that they stay comparable with other load balancers'. */
const STEP_BACK_MS_MAX = 60_000

/**
 * Generates time-based numbers, all below 2^53, for the attempts to forward a request. A later attempt of the same
 * client request has a higher number. This also holds across load balancers, provided that their clock skew is smaller
 * than the client's retry delay.
 */
export class AttemptNumbers {
  readonly #clock: Clock
  readonly #random: Random = systemRandom()
  #last = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the number for the first attempt of a new request. */
  next(): number {
    const now = this.#clock.now() * REQUESTS_PER_MS + this.#random.below(REQUESTS_PER_MS)
    const isCorrected = this.#last - now > STEP_BACK_MS_MAX * REQUESTS_PER_MS
    this.#last = isCorrected ? now : Math.max(this.#last + 1, now)
    return this.#last * ATTEMPTS_PER_REQUEST
  }
}
