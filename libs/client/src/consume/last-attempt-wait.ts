/**
 * How long a worker initially stops fetching so that its running handlers can finish before a message's last delivery
 * attempt, in milliseconds.
 */
const FIRST_WAIT_MS = 2000
const WAIT_MS_MAX = 600_000

/**
 * A message's last delivery attempt must run alone, so the worker stops fetching until its handlers have finished. This
 * class limits that pause. When it times out, the worker resumes fetching, postpones last attempts until the slow
 * handlers have finished, and doubles the next timeout.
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

  /**
   * Ends the pause in fetching that precedes a message's last delivery attempt, because the worker no longer holds any
   * messages. Cancels the pause's timeout and resets its duration.
   */
  end(): void {
    if (this.#timer === undefined) return
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#waitMs = FIRST_WAIT_MS
  }
}
