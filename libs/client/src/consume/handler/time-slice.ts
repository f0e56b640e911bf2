import { setImmediate } from 'node:timers'

const SLICE_MS = 10

/** Measures how long handlers have blocked the event loop. */
export class TimeSlice {
  #endsAt: number | undefined
  readonly #reset = (): void => {
    this.#endsAt = undefined
  }

  /**
   * Returns whether handlers have blocked the event loop for 10 ms or more, counted from the first call in the current
   * event loop iteration.
   */
  isUsedUp(now: number): boolean {
    if (this.#endsAt !== undefined) return now >= this.#endsAt
    this.#endsAt = now + SLICE_MS
    setImmediate(this.#reset)
    return false
  }
}
