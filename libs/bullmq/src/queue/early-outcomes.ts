import type { QueueEvent } from './event-writer.js'
import { endedIdOf } from './waits.js'

const JUST_ADDED_MS = 10
const WAIT_MS = 250

/**
 * Spares `waitUntilFinished()` its status requests if this process has just added the job, and the job ends quickly. Those
 * requests would compete with the job's own, and they matter only if its last event has already passed, or is lost.
 */
export class EarlyOutcomes {
  /** The receipt ids of the jobs that were added within `JUST_ADDED_MS` of `#addedSince`, and whose last event has not arrived. */
  readonly #added = new Map<string, string>()
  readonly #waiting = new Map<string, (event?: QueueEvent) => void>()
  #addedSince = -Infinity

  noteAdd(jobId: string, receiptId: string): void {
    if (!this.#isRecent) {
      this.#added.clear()
      this.#addedSince = performance.now()
    }
    this.#added.set(jobId, receiptId)
  }

  /** Returns the receipt id of a job that was just added. */
  receiptIdOf(jobId: string): string | undefined {
    return this.#isRecent ? this.#added.get(jobId) : undefined
  }

  /** Passes an event that a `QueueEvents` has read to the wait for its job, if it is that job's last event. */
  report(event: QueueEvent): void {
    const jobId = endedIdOf(event)
    if (jobId === undefined) return
    this.#added.delete(jobId)
    this.#waiting.get(jobId)?.(event)
  }

  /** Returns the last event of a job that was just added, or `undefined` if none arrives soon. */
  lastEventOf(jobId: string): Promise<QueueEvent | undefined> {
    if (!this.#isRecent || !this.#added.delete(jobId) || this.#waiting.has(jobId))
      return Promise.resolve(undefined)
    return new Promise((resolve) => {
      const end = (event?: QueueEvent): void => {
        clearTimeout(timer)
        this.#waiting.delete(jobId)
        // The wait resolves in the next turn of the event loop, so that the listeners of the `QueueEvents` run first.
        setImmediate(resolve, event)
      }
      const timer = setTimeout(end, WAIT_MS)
      this.#waiting.set(jobId, end)
    })
  }

  get #isRecent(): boolean {
    return performance.now() - this.#addedSince <= JUST_ADDED_MS
  }
}
