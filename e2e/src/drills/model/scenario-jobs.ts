import { type Job, JobError, type JobStatus, type Sluice } from '@sluice/client'
import type { History } from './history.js'
import { GROUP } from './worker.js'

/** Waits for, reads and cancels the jobs of one round, and records every status. */
export class ScenarioJobs {
  readonly #admin: Sluice
  readonly #history: History
  readonly #waits = new Map<number, Promise<void>>()
  #stopping = new AbortController()

  constructor(admin: Sluice, history: History) {
    this.#admin = admin
    this.#history = history
  }

  /** Waits in the background for the result of each job that has become due. */
  watch(): void {
    for (const id of this.#history.due.keys()) {
      if (this.#waits.has(id)) continue
      const wait = this.#awaitResult(id, this.#stopping.signal)
      // `stop` reports the error.
      wait.catch(() => undefined)
      this.#waits.set(id, wait)
    }
  }

  /** Prefers a job that is not known to have finished. */
  async cancel(pick: number): Promise<void> {
    const { due, reports, cancelRequests } = this.#history
    const open = [...due.keys()].filter((id) => !reports.some(({ job }) => job === String(id)))
    const ids = open.length > 0 ? open : [...due.keys()]
    const id = ids[pick % ids.length]
    if (id === undefined) return
    cancelRequests.add(String(id))
    const askedMs = this.#history.now()
    try {
      this.#record(id, askedMs, await this.#job(id).cancel())
    } catch (error) {
      if (!(error instanceof JobError) || error.job === undefined) throw error
      this.#record(id, askedMs, error.job)
    }
  }

  async readAll(): Promise<void> {
    await Promise.all(
      Array.from(this.#history.due.keys(), async (id) =>
        this.#record(id, this.#history.now(), await this.#job(id).status()),
      ),
    )
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#stopping = new AbortController()
    await Promise.all(this.#waits.values())
    this.#waits.clear()
  }

  async #awaitResult(id: number, signal: AbortSignal): Promise<void> {
    const askedMs = this.#history.now()
    try {
      this.#record(id, askedMs, { state: 'completed', result: await this.#job(id).result({ signal }) })
    } catch (error) {
      if (error instanceof JobError && error.job !== undefined) this.#record(id, askedMs, error.job)
      else if (!signal.aborted) throw error
    }
  }

  #job(id: number): Job {
    const { partition, offset, timestamp } = this.#history.due.get(id)!
    return this.#admin.job(`${partition}:${offset}:${timestamp}`, { group: GROUP })
  }

  #record(id: number, askedMs: number, { state, result }: Pick<JobStatus, 'state' | 'result'>): void {
    this.#history.reports.push({ job: String(id), state, result, askedMs, atMs: this.#history.now() })
  }
}
