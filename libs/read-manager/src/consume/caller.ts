import { arrivalsSeen, type Clock } from '@sluice/foundation'

/** The client or load balancer that waits for the response to a consume request. It may disconnect at any time. */
export interface Caller {
  readonly gone: boolean
  /** Calls `listener` once when the caller disconnects. */
  onGone(listener: () => void): void
}

/**
 * If a client's connection was last checked more than this many milliseconds ago, this process may have been paused
 * since. The next check then handles pending socket events first, so that it sees a disconnect.
 */
const HELD_UP_MS = 500

/**
 * Detects that the client of a consume request has disconnected, even if this process was paused and has not handled
 * the socket event yet.
 */
export class CallerWatch {
  readonly #caller: Caller
  readonly #clock: Clock
  #lookedMs: number | undefined

  constructor(caller: Caller, clock: Clock) {
    this.#caller = caller
    this.#clock = clock
  }

  /**
   * Whether the client is known to have disconnected. A recent disconnect may not be known yet; `isThere` checks for
   * one.
   */
  get gone(): boolean {
    return this.#caller.gone
  }

  /**
   * Returns whether the client is still connected, after handling any socket events that arrived while this process was
   * paused.
   */
  async isThere(): Promise<boolean> {
    const now = this.#clock.monotonic()
    if (this.#lookedMs === undefined || now - this.#lookedMs > HELD_UP_MS) {
      await arrivalsSeen()
      this.#lookedMs = this.#clock.monotonic()
    }
    return !this.#caller.gone
  }

  onGone(listener: () => void): void {
    this.#caller.onGone(listener)
  }
}
