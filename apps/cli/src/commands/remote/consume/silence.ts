import type { Clock } from '@sluice/foundation'

const TICK_MS = 200
/**
 * Number of 200 ms timer ticks without a message after which `sluice consume --until` exits. It waits because messages
 * published just before the end time may still be in flight.
 */
const TICKS = 10

/**
 * An idle timeout for a consumer: it expires when no message arrives for about two seconds. Idle time before a given
 * wall-clock time does not count.
 */
export class Silence {
  readonly #fromMs: number
  readonly #clock: Clock
  readonly #controller = new AbortController()
  #timer: NodeJS.Timeout | undefined

  /**
   * @param fromMs the time from which idle time counts, in milliseconds since the epoch, or Infinity to disable the
   * timeout
   */
  constructor(fromMs: number, clock: Clock) {
    this.#fromMs = fromMs
    this.#clock = clock
  }

  /** Aborts when no message has arrived for about two seconds. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Starts the idle timer, while the consumer waits for a message. */
  begin(): void {
    if (this.#fromMs === Number.POSITIVE_INFINITY) return
    // Count ticks instead of elapsed time, because no message can arrive while this process is suspended.
    let ticks = 0
    this.#timer = setInterval(() => {
      if (this.#clock.now() >= this.#fromMs && ++ticks === TICKS) this.#controller.abort()
    }, TICK_MS)
  }

  /** Stops the idle timer, because a message has arrived or consuming has ended. */
  end(): void {
    clearInterval(this.#timer)
  }
}
