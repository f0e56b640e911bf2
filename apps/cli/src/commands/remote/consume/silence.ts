import type { Clock } from '@sluice/foundation'

const TICK_MS = 200
/** Messages that were published just before the end may still be on their way. */
const TICKS = 10

/** Notices, from some time on, that messages were waited for in vain. */
export class Silence {
  readonly #fromMs: number
  readonly #clock: Clock
  readonly #controller = new AbortController()
  #timer: NodeJS.Timeout | undefined

  /** @param fromMs milliseconds since 1970; Infinity for never */
  constructor(fromMs: number, clock: Clock) {
    this.#fromMs = fromMs
    this.#clock = clock
  }

  /** Aborts when there was nothing for about two seconds. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** A message is waited for. */
  begin(): void {
    if (this.#fromMs === Number.POSITIVE_INFINITY) return
    // Counted, not measured: while this process stood still, no message could come.
    let ticks = 0
    this.#timer = setInterval(() => {
      if (this.#clock.now() >= this.#fromMs && ++ticks === TICKS) this.#controller.abort()
    }, TICK_MS)
  }

  /** There is one, or none is waited for any more. */
  end(): void {
    clearInterval(this.#timer)
  }
}
