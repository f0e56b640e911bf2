import type { Clock } from '@sluice/foundation'
import type { UnsettledMessages } from './unsettled-messages.js'

/** How long a stream initially stops sending, so that its client can settle its messages. */
const FIRST_DRAIN_MS = 2000
const DRAIN_MS_MAX = 600_000

/**
 * Decides when a stream pauses for a job that only an idle client may receive. Like a worker, the stream first drains. If
 * that times out, it defers such jobs until the slow messages are settled, and doubles the next timeout.
 */
export class StreamIsolation {
  readonly #unsettled: Pick<UnsettledMessages, 'count' | 'requestIds'>
  readonly #clock: Clock
  #isHolding = false
  /** The monotonic time at which the current drain times out. */
  #drainsUntil: number | undefined
  #drainMs = FIRST_DRAIN_MS
  /** The requests whose messages have outlasted the last drain. */
  #slow: readonly string[] = []

  constructor(unsettled: Pick<UnsettledMessages, 'count' | 'requestIds'>, clock: Clock) {
    this.#unsettled = unsettled
    this.#clock = clock
  }

  get isDeferring(): boolean {
    if (this.#slow.length === 0) return false
    const held = this.#unsettled.requestIds()
    this.#slow = this.#slow.filter((requestId) => held.has(requestId))
    return this.#slow.length > 0
  }

  /** Returns how long the stream must still pause unless its client settles all its messages, or 0 if it may send. */
  pauseMs(): number {
    if (this.#unsettled.count === 0) {
      if (this.#drainsUntil !== undefined) this.#drainMs = FIRST_DRAIN_MS
      this.#drainsUntil = undefined
      this.#isHolding = false
    }
    if (this.#isHolding) return Infinity
    if (this.#drainsUntil === undefined) return 0
    const leftMs = this.#drainsUntil - this.#clock.monotonic()
    if (leftMs > 0) return leftMs
    this.#drainsUntil = undefined
    this.#drainMs = Math.min(2 * this.#drainMs, DRAIN_MS_MAX)
    this.#slow = [...this.#unsettled.requestIds()]
    return 0
  }

  /** Records that a job waits for an idle client. */
  drain(): void {
    this.#drainsUntil = this.#clock.monotonic() + this.#drainMs
  }

  /** Records that the client has received an isolated attempt. */
  hold(): void {
    this.#isHolding = true
  }
}
