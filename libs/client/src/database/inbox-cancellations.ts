import type { Consumer } from '../consume/consumer.js'
import type { Delivery } from '../consume/held/delivery.js'
import type { Batch } from '../consume/held/held-deliveries.js'
import { jobCancelled } from '../consume/held/leases.js'
import type { JobFields } from '../jobs/job-status.js'
import { JobWatcher } from '../jobs/job-watcher.js'
import { SluiceError } from '../sluice-error.js'

/** A handler that ends sooner costs no long poll. The check before its commit finds a cancellation. */
const WATCH_AFTER_MS = 250

/**
 * Long-polls the jobs of an inbox's running handlers. A cancellation then aborts `message.signal` at once, and the
 * transaction does not keep its locks until the next lease extension.
 */
export class InboxCancellations {
  readonly #watchers = new Map<Consumer, JobWatcher>()
  readonly #stops = new Set<() => void>()

  /** Watches a batch until the returned function is called. */
  watch(consumer: Consumer, batch: Batch): () => void {
    let unwatches: readonly (() => void)[] = []
    const timer = setTimeout(() => {
      const watcher = this.#watcherOf(consumer)
      unwatches = batch.map((delivery) => watchJob(watcher, delivery))
    }, WATCH_AFTER_MS)
    const stop = (): void => {
      this.#stops.delete(stop)
      clearTimeout(timer)
      for (const unwatch of unwatches) unwatch()
    }
    this.#stops.add(stop)
    return stop
  }

  /** Also stops watching the handlers that have outlasted the timeout of the worker's `close()`. */
  close(): void {
    for (const stop of this.#stops) stop()
  }

  #watcherOf(consumer: Consumer): JobWatcher {
    return this.#watchers.getOrInsertComputed(
      consumer,
      () => new JobWatcher(consumer.jobs.requests, () => undefined),
    )
  }
}

/** Returns a function that stops watching. After an error that no retry can fix, only lease extensions report a cancellation. */
function watchJob(watcher: JobWatcher, delivery: Delivery): () => void {
  const unwatch = (): void => watcher.delete(watched)
  const watched = {
    id: delivery.message.jobId,
    version: undefined as string | undefined,
    onResponse(job: JobFields | undefined): void {
      watched.version = job?.version ?? watched.version
      const isCancelled = job?.state === 'cancelling' || job?.state === 'cancelled'
      if (isCancelled && delivery.isRunning && delivery.cancellation === undefined)
        delivery.cancel(jobCancelled(delivery))
      if (isCancelled || !delivery.isRunning) unwatch()
    },
    onError(error: unknown): void {
      if (!(error instanceof SluiceError && error.retriable)) unwatch()
    },
  }
  watcher.add(watched)
  return unwatch
}
