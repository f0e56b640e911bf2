import { setTimeout as delay } from 'node:timers/promises'
import { type JobRequests, WATCHED_JOBS_MAX } from './job-requests.js'
import type { JobFields } from './job-status.js'

export interface WatchedJob {
  readonly id: string
  readonly version: string | undefined
  /** Called after each response, with the job if it has changed. */
  onResponse(job: JobFields | undefined): void
  onError(error: unknown): void
}

interface Poll {
  readonly jobs: Set<WatchedJob>
  readonly ending: AbortController
}

const WAIT_MS = 20_000
/** How long a failing request is retried before its jobs receive the error. */
const RETRY_MS = 5000
const PAUSE_MS = 250
/**
 * The most long polls that may be less than half full. At this limit, new jobs wait until one of those polls ends, or
 * until the small polls are merged after `MERGE_MS`.
 */
const SMALL_POLLS_MAX = 8
const MERGE_MS = 50

/**
 * Long-polls any number of jobs of one group. Each poll occupies a connection, so the jobs share a few polls.
 *
 * A job is either queued or in one poll. After each turn of the event loop, the queued jobs are sent in new polls of up
 * to `WATCHED_JOBS_MAX`. When a poll ends, the jobs that are still watched return to the queue.
 */
export class JobWatcher {
  readonly #requests: JobRequests
  readonly #onIdle: () => void
  /** The jobs that are in no poll. */
  readonly #queued = new Set<WatchedJob>()
  readonly #polls = new Set<Poll>()
  #isScheduled = false
  #merging: NodeJS.Timeout | undefined

  constructor(requests: JobRequests, onIdle: () => void) {
    this.#requests = requests
    this.#onIdle = onIdle
  }

  add(job: WatchedJob): void {
    this.#queued.add(job)
    this.#schedule()
  }

  delete(job: WatchedJob): void {
    this.#queued.delete(job)
    for (const poll of this.#polls) if (poll.jobs.delete(job) && poll.jobs.size === 0) this.#end(poll)
    if (this.#queued.size === 0 && this.#polls.size === 0) this.#onIdle()
  }

  failAll(error: Error): void {
    for (const poll of this.#polls) this.#end(poll)
    for (const job of this.#queued) job.onError(error)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      if (this.#queued.size === 0 || this.#smallPolls().length < SMALL_POLLS_MAX) this.#send()
      else this.#merging ??= setTimeout(() => this.#merge(), MERGE_MS)
    })
  }

  #smallPolls(): readonly Poll[] {
    return [...this.#polls].filter(({ jobs }) => jobs.size < WATCHED_JOBS_MAX / 2)
  }

  #merge(): void {
    for (const poll of this.#smallPolls()) this.#end(poll)
    this.#send()
  }

  #send(): void {
    clearTimeout(this.#merging)
    this.#merging = undefined
    const jobs = [...this.#queued]
    this.#queued.clear()
    while (jobs.length > 0) void this.#poll(jobs.splice(0, WATCHED_JOBS_MAX))
  }

  async #poll(jobs: readonly WatchedJob[]): Promise<void> {
    const poll: Poll = { jobs: new Set(jobs), ending: new AbortController() }
    const { signal } = poll.ending
    this.#polls.add(poll)
    // A poll of jobs that have had no response yet does not wait, so that a missing group is reported at once.
    const waitMs = jobs.every(({ version }) => version === undefined) ? 0 : WAIT_MS
    try {
      const changes = await this.#requests.watch(jobs, {
        deadline: performance.now() + RETRY_MS,
        waitMs,
        signal,
      })
      const changed = new Map(changes.map(({ index, job }) => [jobs[index], job]))
      for (const job of poll.jobs) job.onResponse(changed.get(job))
    } catch (error) {
      for (const job of poll.jobs) job.onError(error)
      await delay(PAUSE_MS, undefined, { signal }).catch(() => undefined)
    }
    this.#end(poll)
  }

  /** Ends a poll, and queues the jobs that it still watches for the next poll. */
  #end(poll: Poll): void {
    if (!this.#polls.delete(poll)) return
    for (const job of poll.jobs) this.#queued.add(job)
    poll.jobs.clear()
    poll.ending.abort()
    this.#schedule()
  }
}
