import { arrivalsSeen, type Clock } from '@sluice/foundation'

/** The client or load balancer that waits for the response to a consume request. It may disconnect at any time. */
export interface Caller {
  readonly gone: boolean
  /** Calls `listener` once when the caller disconnects. */
  onGone(listener: () => void): void
}

/** After a longer gap this process may have been paused, so it first processes pending disconnects. */
const HELD_UP_MS = 500

/** Detects that a caller has disconnected, even if this process was paused and has not processed the disconnect yet. */
export class CallerWatch {
  readonly #caller: Caller
  readonly #clock: Clock
  #lookedMs: number | undefined

  constructor(caller: Caller, clock: Clock) {
    this.#caller = caller
    this.#clock = clock
  }

  /** Whether a disconnect has been processed. It may be stale; see `isThere`. */
  get gone(): boolean {
    return this.#caller.gone
  }

  /** Returns whether the caller is still connected, after processing any I/O that arrived during a pause. */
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
