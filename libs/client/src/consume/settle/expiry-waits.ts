import type { JobRequests } from '../../jobs/job-requests.js'
import { JobWatcher, type WatchedJob } from '../../jobs/job-watcher.js'
import { SluiceError } from '../../sluice-error.js'

const WAITS_MAX = 1000
/** The states that an expiring job passes through before its dead letter is stored. */
const EXPIRING_STATES = new Set(['retrying', 'waiting', 'active'])

/** Waits for nacked jobs that get no retry, but fail only at their deadline. */
export class ExpiryWaits {
  readonly #watcher: JobWatcher
  readonly #endings = new Set<() => void>()
  #isClosed = false

  constructor(requests: JobRequests) {
    this.#watcher = new JobWatcher(requests, () => undefined)
  }

  /** Calls `onEnd` once the job has finished, or earlier if the wait cannot continue. */
  add(id: string, onEnd: () => void): void {
    if (this.#isClosed || this.#endings.size >= WAITS_MAX) {
      onEnd()
      return
    }
    let version: string | undefined
    const end = (): void => {
      this.#endings.delete(end)
      this.#watcher.delete(watched)
      onEnd()
    }
    const watched: WatchedJob = {
      id,
      get version() {
        return version
      },
      onResponse(job) {
        if (job === undefined) return
        version = job.version
        if (!EXPIRING_STATES.has(job.state)) end()
      },
      onError(error) {
        if (!(error instanceof SluiceError && error.retriable)) end()
      },
    }
    this.#endings.add(end)
    this.#watcher.add(watched)
  }

  close(): void {
    this.#isClosed = true
    for (const end of this.#endings) end()
  }
}
