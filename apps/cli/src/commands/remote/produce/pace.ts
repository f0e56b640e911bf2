/** Spreads messages evenly over time. */
export class Pace {
  readonly #perSecond: number
  /** When the next message may leave, in monotonic milliseconds. */
  #nextAt = Number.NEGATIVE_INFINITY

  /** @param perSecond messages; Infinity for as fast as the cluster takes them */
  constructor(perSecond: number) {
    this.#perSecond = perSecond
  }

  /** So many messages may travel together and still look even: those of a tenth of a second. */
  get togetherMax(): number {
    return Math.max(1, Math.floor(this.#perSecond / 10))
  }

  /** Time that was lost is not made up for. @returns how long to wait before so many messages leave, milliseconds */
  take(count: number, now: number): number {
    const at = Math.max(this.#nextAt, now)
    this.#nextAt = at + (count * 1000) / this.#perSecond
    return at - now
  }
}
