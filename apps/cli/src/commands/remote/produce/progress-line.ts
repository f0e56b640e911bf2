import type { Clock } from '@sluice/foundation'

const EVERY_MS = 200
const CLEAR = '\r\u001b[K'

/** One line of a terminal that says how far something is; nothing where there is no terminal. */
export class ProgressLine {
  readonly #out: NodeJS.WriteStream
  readonly #clock: Clock
  #shownAt = Number.NEGATIVE_INFINITY
  #isShown = false

  constructor(out: NodeJS.WriteStream, clock: Clock) {
    this.#out = out
    this.#clock = clock
  }

  /** @param text is asked for only when it is time for a new one */
  show(text: () => string): void {
    const now = this.#clock.monotonic()
    if (!this.#out.isTTY || now - this.#shownAt < EVERY_MS) return
    this.#out.write(`${CLEAR}${text().slice(0, (this.#out.columns || 80) - 1)}`)
    this.#shownAt = now
    this.#isShown = true
  }

  /** To be called before anything else is written to the terminal. */
  clear(): void {
    if (this.#isShown) this.#out.write(CLEAR)
    this.#isShown = false
  }
}
