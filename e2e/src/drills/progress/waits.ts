import { delay } from '@sluice/foundation'

export const CONCURRENCY = 8
/** Far longer than the drains and isolated attempts of a trial take together. */
export const WAIT_MS_MAX = 20_000

export interface Job {
  readonly name: string
  readonly durationMs: number
  /** Whether it may have to run alone, because it has a single attempt or was exposed to a crash. */
  readonly mayRunAlone: boolean
}

/** Measures how long each available job waits while the worker has a free handler. */
export class Waits {
  readonly #jobs = new Map<string, Job>()
  /** The time that each job has waited, until it starts. */
  readonly #waitedMs = new Map<Job, number>()
  #runningCount = 0
  #slowCount = 0

  get isEmpty(): boolean {
    return this.#waitedMs.size === 0
  }

  add(job: Job): void {
    this.#jobs.set(job.name, job)
    this.#waitedMs.set(job, 0)
  }

  /** Ends a job's wait, and returns the job. */
  start(name: string): Job {
    const job = this.#jobs.get(name)!
    this.#waitedMs.delete(job)
    return job
  }

  /** Occupies one handler with these jobs. */
  async run(names: readonly string[]): Promise<void> {
    const durationMs = Math.max(...names.map((name) => this.start(name).durationMs))
    const slowCount = durationMs > WAIT_MS_MAX ? 1 : 0
    this.#runningCount++
    this.#slowCount += slowCount
    await delay(durationMs)
    this.#runningCount--
    this.#slowCount -= slowCount
  }

  /** Counts a period towards the waits that have no documented reason. Returns the jobs that have waited too long. */
  advance(ms: number): readonly Job[] {
    const overdue: Job[] = []
    if (this.#runningCount >= CONCURRENCY) return overdue
    for (const [job, waitedMs] of this.#waitedMs) {
      // A job that must run alone waits for the slow handlers.
      if (job.mayRunAlone && this.#slowCount > 0) continue
      this.#waitedMs.set(job, waitedMs + ms)
      if (waitedMs + ms > WAIT_MS_MAX) overdue.push(job)
    }
    return overdue
  }
}
