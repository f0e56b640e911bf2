export const LONG_POLL_MS = 20_000
/** The most long polls that end together, so that their renewal does not delay other requests. */
const BATCH_POLLS_MAX = 128
/** A long poll is shortened to no less than this. */
const WAIT_MS_MIN = 5000

/**
 * Makes the long polls of a client's idle consumers end together. The cluster then handles their renewals in one batch,
 * instead of waking each of its processes for every single one.
 */
export class IdlePolls {
  /** The monotonic time at which the newest batch ends. */
  #endsAt = -Infinity
  #count = 0

  /** Returns how long the next long poll of an idle consumer should wait, which is at most `LONG_POLL_MS`. */
  join(): number {
    const now = performance.now()
    const leftMs = Math.round(this.#endsAt - now)
    if (leftMs >= WAIT_MS_MIN && ++this.#count <= BATCH_POLLS_MAX) return leftMs
    this.#endsAt = now + LONG_POLL_MS
    this.#count = 1
    return LONG_POLL_MS
  }
}
