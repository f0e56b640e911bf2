const SAVE_MS_MIN = 1000
const SAVES_PER_TIMEOUT = 10

/**
 * Measures a transaction's age in monotonic time. The age is saved in the log regularly, and the next coordinator
 * continues from there, so neither a failover nor a wrong clock can restart the timeout or make it expire early.
 *
 * The intervals between saves grow from one second to a tenth of the timeout. Each failover delays the timeout by at most
 * one interval plus the time without a coordinator. The retention of idle ids uses the wall clock across a failover
 * instead.
 */
export class TransactionTimer {
  readonly #createdAt: number
  readonly #inheritedMs: number
  #savedAt: number

  constructor(now: number, inheritedMs: number) {
    this.#createdAt = now
    this.#savedAt = now
    this.#inheritedMs = inheritedMs
  }

  elapsedMs(now: number): number {
    return this.#inheritedMs + Math.floor(now - this.#createdAt)
  }

  /** The intervals start short and double, so that brief leaderships count too. */
  needsSave(now: number, timeoutMs: number): boolean {
    const intervalMs = Math.min(this.#savedAt - this.#createdAt, timeoutMs / SAVES_PER_TIMEOUT)
    return now - this.#savedAt >= Math.max(intervalMs, SAVE_MS_MIN)
  }

  /** Returns the age to store. */
  save(now: number): number {
    this.#savedAt = now
    return this.elapsedMs(now)
  }
}
