/** How long a worker first waits for its handlers to finish, in milliseconds. */
const FIRST_WAIT_MS = 2000
const WAIT_MS_MAX = 600_000

/**
 * Bounds how long a worker fetches nothing so that a last attempt can run alone. When handlers outlast the wait, the worker defers
 * last attempts until those handlers have finished, and waits twice as long the next time.
 */
export class LastAttemptWait<Batch> {
  readonly #running: ReadonlySet<Batch>
  readonly #onGiveUp: () => void
  #slow: readonly Batch[] = []
  #waitMs = FIRST_WAIT_MS
  #timer: NodeJS.Timeout | undefined

  constructor(running: ReadonlySet<Batch>, onGiveUp: () => void) {
    this.#running = running
    this.#onGiveUp = onGiveUp
  }

  get isDeferring(): boolean {
    if (this.#slow.some((batch) => this.#running.has(batch))) return true
    this.#slow = []
    return false
  }

  begin(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined
      this.#slow = [...this.#running]
      this.#waitMs = Math.min(2 * this.#waitMs, WAIT_MS_MAX)
      this.#onGiveUp()
    }, this.#waitMs)
  }

  /** Ends the wait, because the worker no longer holds any messages. */
  end(): void {
    if (this.#timer === undefined) return
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#waitMs = FIRST_WAIT_MS
  }
}
