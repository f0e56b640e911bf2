/** The number of successful responses over time, in intervals of equal length. */
export interface Progress {
  readonly intervalSeconds: number
  /** The number of responses in each complete interval, oldest first. */
  readonly counts: readonly number[]
}

const INTERVAL_SECONDS_MIN = 0.5
const INTERVALS_MAX = 60

/** Counts responses as they arrive. Times are seconds since the start of the run. */
export class ProgressCounter {
  readonly #intervalSeconds: number
  readonly #counts: number[] = []

  /** @param seconds the planned duration of the run */
  constructor(seconds: number) {
    this.#intervalSeconds = Math.max(INTERVAL_SECONDS_MIN, seconds / INTERVALS_MAX)
  }

  count(atSeconds: number): void {
    const interval = Math.floor(atSeconds / this.#intervalSeconds)
    while (this.#counts.length <= interval) this.#counts.push(0)
    this.#counts[interval]! += 1
  }

  /** Returns the counts of the complete intervals. A partial last interval is dropped, because it would look slow. */
  result(endedAtSeconds: number): Progress {
    const whole = Math.floor(endedAtSeconds / this.#intervalSeconds)
    return {
      intervalSeconds: this.#intervalSeconds,
      counts: Array.from({ length: whole }, (_, interval) => this.#counts[interval] ?? 0),
    }
  }
}
