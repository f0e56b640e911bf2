import { invariant } from '../invariant.js'

const CONCURRENCY_MAX = 10_000

/**
 * Estimates how many jobs a BullMQ worker can hold. BullMQ does not tell a backend when a worker pauses or changes its
 * concurrency, so the estimate follows the jobs that the worker has taken, and the fetches that it has open.
 */
export class Demand {
  /** The most jobs that the worker has held at once, or its option `concurrency` if that is higher. */
  #expectedCount: number
  #fetchCount = 0
  readonly #configuredCount: number

  constructor(concurrency: number) {
    this.#configuredCount = Math.ceil(concurrency)
    this.#expectedCount = this.#configuredCount
  }

  /** The number of BullMQ's calls that are waiting for a job. */
  get fetchCount(): number {
    return this.#fetchCount
  }

  beginFetch(): void {
    this.#fetchCount++
  }

  endFetch(): void {
    invariant(this.#fetchCount > 0, 'a fetch ends only after it has begun')
    this.#fetchCount--
  }

  raiseTo(takenCount: number): void {
    this.#expectedCount = Math.max(this.#expectedCount, takenCount)
  }

  /**
   * Doubles the estimate if the worker holds that many jobs, and asks for another. It would otherwise grow by only one job
   * per delivery. It stops once at the option `concurrency`.
   */
  growBeyond(takenCount: number): void {
    if (takenCount < this.#expectedCount) return
    const limit = takenCount < this.#configuredCount ? this.#configuredCount : Infinity
    this.#expectedCount = Math.min(2 * takenCount, limit)
  }

  /** Lowers the estimate after BullMQ has left a message unclaimed. */
  lowerTo(takenCount: number): void {
    this.#expectedCount = takenCount
  }

  /**
   * Returns the concurrency for the current native worker, or 0 if that worker should stop.
   *
   * @param taken the jobs that BullMQ holds: all of them, and those from the current native worker
   */
  concurrencyFor(taken: { readonly all: number; readonly current: number }): number {
    invariant(taken.current <= taken.all, "the current worker's taken jobs are among all taken jobs")
    const expected = this.#fetchCount > 0 ? this.#expectedCount : 0
    const fromStoppedWorkers = taken.all - taken.current
    return Math.min(Math.max(taken.all + this.#fetchCount, expected) - fromStoppedWorkers, CONCURRENCY_MAX)
  }
}
