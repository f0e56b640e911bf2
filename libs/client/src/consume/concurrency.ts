/// <reference lib="esnext.disposable" preserve="true" />
import { checkConcurrency } from './option-checks.js'
import type { CloseOptions } from './options.js'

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
  /**
   * Stops this worker as `sluice.close()` would, and leaves the client open: it stops fetching, releases prefetched messages, and waits
   * for running handlers. A handler must not await it without a `timeoutMs`. A failure of the worker rejects only the worker's own promise.
   */
  close(options?: CloseOptions): Promise<void>
  /** Calls `close()` at the end of the scope of an `await using` declaration. */
  [Symbol.asyncDispose](): Promise<void>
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

  /** Adds the members of `Worker` to a worker's promise, and returns that promise. */
  attachTo(running: Promise<void>, close: Worker['close']): Worker {
    return Object.defineProperties(running, {
      concurrency: { get: () => this.#requested },
      setConcurrency: { value: (requested: number) => this.#set(requested) },
      close: { value: close },
      [Symbol.asyncDispose]: { value: () => close() },
    }) as Worker
  }

  #set(requested: number): void {
    checkConcurrency(requested, 'concurrency')
    const { limit } = this
    this.#requested = requested
    if (this.limit !== limit) this.#onChange?.()
  }
}
