import type { Clock } from '@sluice/foundation'

/** Longer than the pause between two runs of an idle background task. */
const RECENT_MS = 10_000

/** Bounds the age of the metadata, for periodic work that cannot wait for a refresh. */
export class RecentRefresh {
  readonly #refresh: () => Promise<void>
  readonly #clock: Clock
  /** The monotonic time at which the last successful refresh began. */
  #refreshedAt = -Infinity
  #isRefreshing = false

  constructor(refresh: () => Promise<void>, clock: Clock) {
    this.#refresh = refresh
    this.#clock = clock
  }

  /** Returns whether the metadata is recent. If not, it starts a refresh, so that a later call can succeed. */
  check(): boolean {
    const now = this.#clock.monotonic()
    if (now - this.#refreshedAt <= RECENT_MS) return true
    if (this.#isRefreshing) return false
    this.#isRefreshing = true
    void this.#refresh()
      .then(() => (this.#refreshedAt = now))
      // The next call retries.
      .catch(() => undefined)
      .finally(() => (this.#isRefreshing = false))
    return false
  }
}
