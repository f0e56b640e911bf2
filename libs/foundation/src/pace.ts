import { invariant } from './invariant.js'

/** Limits background work to a share of the time, by turning the duration of each piece of work into a pause. */
export class Pace {
  readonly #percent: number
  readonly #pauseMsMax: number

  constructor({
    percent,
    pauseMsMax = Infinity,
  }: {
    readonly percent: number
    readonly pauseMsMax?: number
  }) {
    invariant(percent > 0 && percent <= 100, 'a share of the time is above 0% and at most 100%')
    this.#percent = percent
    this.#pauseMsMax = pauseMsMax
  }

  pauseMsAfter(workMs: number): number {
    return Math.min((workMs * (100 - this.#percent)) / this.#percent, this.#pauseMsMax)
  }
}
