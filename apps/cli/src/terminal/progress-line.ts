import type { Clock } from '@sluice/foundation'

const EVERY_MS = 200
const CLEAR = '\r\u001b[K'

export class ProgressLine {
  readonly #out: NodeJS.WriteStream
  readonly #clock: Clock
  #shownAt = Number.NEGATIVE_INFINITY
  #isShown = false

  constructor(out: NodeJS.WriteStream, clock: Clock) {
    this.#out = out
    this.#clock = clock
  }

  /** @param text called only when a redraw is due */
  show(text: () => string): void {
    const now = this.#clock.monotonic()
    if (!this.#out.isTTY || now - this.#shownAt < EVERY_MS) return
    this.#out.write(`${CLEAR}${text().slice(0, (this.#out.columns || 80) - 1)}`)
    this.#shownAt = now
    this.#isShown = true
  }

  /** Erases the line. Call this before writing anything else to the terminal. */
  clear(): void {
    if (this.#isShown) this.#out.write(CLEAR)
    this.#isShown = false
  }
}
