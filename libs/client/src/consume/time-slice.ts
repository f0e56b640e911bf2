import { setImmediate } from 'node:timers'

const SLICE_MS = 10

/** Measures how long handlers have blocked the event loop. */
export class TimeSlice {
  #endsAt: number | undefined
  readonly #reset = (): void => {
    this.#endsAt = undefined
  }

  /** The first call in a turn of the event loop starts the slice. */
  isUsedUp(now: number): boolean {
    if (this.#endsAt !== undefined) return now >= this.#endsAt
    this.#endsAt = now + SLICE_MS
    setImmediate(this.#reset)
    return false
  }
}
