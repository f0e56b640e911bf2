import { checkConcurrency } from './option-checks.js'

/**
 * A running worker. As a promise, it resolves when the worker has stopped, and rejects when fetching fails permanently.
 * Only the library creates a `Worker`, so any release can add members. Declare a variable that also holds other promises
 * as `Promise<void>`.
 */
export interface Worker extends Promise<void> {
  /** The value of the `concurrency` option, or of the latest `setConcurrency()`. */
  readonly concurrency: number
  /**
   * Changes the number of handlers that may run at once. Running handlers are never interrupted: after a decrease, none
   * starts until fewer than `concurrency` are running.
   *
   * @throws TypeError, RangeError for a value that the `concurrency` option rejects
   */
  setConcurrency(concurrency: number): void
}

/** The number of handlers that a worker may run at once. */
export class Concurrency {
  readonly #max: number
  #requested: number
  #onChange: (() => void) | undefined

  /** @param max the number of transactions that the pool of the worker's inbox allows */
  constructor(requested: number, max = Infinity) {
    this.#requested = requested
    this.#max = max
  }

  get limit(): number {
    return Math.min(this.#requested, this.#max)
  }

  /** Sets the function to call when `limit` has changed. */
  watch(onChange: (() => void) | undefined): void {
    this.#onChange = onChange
  }

  /** Adds the controls of this concurrency to the promise of its worker. */
  attachTo(running: Promise<void>): Worker {
    return Object.defineProperties(running, {
      concurrency: { get: () => this.#requested },
      setConcurrency: { value: (requested: number) => this.#set(requested) },
    }) as Worker
  }

  #set(requested: number): void {
    checkConcurrency(requested, 'concurrency')
    const { limit } = this
    this.#requested = requested
    if (this.limit !== limit) this.#onChange?.()
  }
}
