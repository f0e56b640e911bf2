import { arrivalsSeen, type Clock } from '@sluice/foundation'

export interface Caller {
  readonly gone: boolean
  /** Calls `listener` once when the caller disconnects. */
  onGone(listener: () => void): void
}

/** After this long without a check, the process may have been paused, so pending socket events are handled first. */
const STALL_MS = 500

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

  /** A recent disconnect may not be known yet; `isThere` checks for one. */
  get gone(): boolean {
    return this.#caller.gone
  }

  /** Returns a promise if `gone` may be outdated, because socket events may have arrived while this process was paused. */
  refresh(): Promise<void> | undefined {
    if (this.#lookedMs !== undefined && this.#clock.monotonic() - this.#lookedMs <= STALL_MS) return undefined
    return arrivalsSeen().then(() => {
      this.#lookedMs = this.#clock.monotonic()
    })
  }

  isThere(): boolean | Promise<boolean> {
    return this.refresh()?.then(() => !this.gone) ?? !this.#caller.gone
  }

  onGone(listener: () => void): void {
    this.#caller.onGone(listener)
  }
}
