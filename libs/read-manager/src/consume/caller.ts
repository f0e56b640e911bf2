import { arrivalsSeen, type Clock } from '@sluice/foundation'

/** The client, or load balancer, that waits for the answer of a consume call. It may disconnect meanwhile. */
export interface Caller {
  readonly gone: boolean
  /** Calls `listener` once when the caller goes away. */
  onGone(listener: () => void): void
}

/** After a longer gap this process may have been paused: it first reads which callers have left meanwhile. */
const HELD_UP_MS = 500

/** Notices that a caller has left also when this process was paused and has not read of it yet. */
export class CallerWatch {
  readonly #caller: Caller
  readonly #clock: Clock
  #lookedMs: number | undefined

  constructor(caller: Caller, clock: Clock) {
    this.#caller = caller
    this.#clock = clock
  }

  /** As far as this process has read. */
  get gone(): boolean {
    return this.#caller.gone
  }

  /** True when the caller was there a moment ago, not only before this process was paused. */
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
