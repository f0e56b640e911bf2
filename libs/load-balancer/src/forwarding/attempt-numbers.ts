import type { AttemptClock } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'

/** The limit regardless of the number of managers. Each request reserves this many attempt numbers. */
export const ATTEMPTS_PER_REQUEST = 64
/** How long a new load balancer waits for a read manager to report the cluster time, before it uses its machine's. */
const REPORT_WAIT_MS = 3000

/** Generates the number of each request's first attempt. No two attempts at one load balancer share a number. */
export class AttemptNumbers {
  readonly #clock: AttemptClock
  readonly #wallClock: Pick<Clock, 'now' | 'monotonic'>
  readonly #waitEndsAtMs: number
  #lastOrdered = 0
  #lastUnordered = 0

  constructor(clock: AttemptClock, wallClock: Pick<Clock, 'now' | 'monotonic'>) {
    this.#clock = clock
    this.#wallClock = wallClock
    this.#waitEndsAtMs = wallClock.monotonic() + REPORT_WAIT_MS
  }

  /** For a consume request, whose retry must get a higher number at any load balancer. */
  nextOrdered(): number {
    // A number that is too low only delays a retry, but one that is too high can make a retry deliver twice.
    if (this.#wallClock.monotonic() >= this.#waitEndsAtMs) this.#clock.start(this.#wallClock.now())
    const now = Math.floor(this.#clock.now() / ATTEMPTS_PER_REQUEST) * ATTEMPTS_PER_REQUEST
    this.#lastOrdered = Math.max(this.#lastOrdered + ATTEMPTS_PER_REQUEST, now)
    this.#clock.observe(this.#lastOrdered)
    return this.#lastOrdered
  }

  /** For any other request. A high rate of those would push the ordered numbers ahead of other load balancers'. */
  nextUnordered(): number {
    return (this.#lastUnordered += ATTEMPTS_PER_REQUEST)
  }
}
