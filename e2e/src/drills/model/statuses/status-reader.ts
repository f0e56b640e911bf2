import { JobError, type JobStatus, type Sluice } from '@sluice/client'
import { isFinal } from '../../../workload/history.js'
import { settledCounts } from '../../settled-counts.js'
import type { Violation } from '../history.js'
import { type JobRecord, type Life, lifeOf, type Reading } from './job-record.js'

const OPEN_STATES = ['waiting', 'active', 'retrying'] as const
const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const

interface StatusReaderParts {
  readonly admin: Sluice
  readonly topic: string
  readonly jobs: readonly JobRecord[]
  readonly now: () => number
}

/** Reads statuses, results and lists, and records each in the life that its job had throughout the request. */
export class StatusReader {
  readonly violations: Violation[] = []
  readonly #parts: StatusReaderParts
  readonly #waits = new Map<Life, { readonly stopping: AbortController; readonly ended: Promise<void> }>()

  constructor(parts: StatusReaderParts) {
    this.#parts = parts
  }

  async readStatuses(jobs = this.#parts.jobs): Promise<void> {
    await Promise.all(
      jobs.map((job) => this.read(job, 'status', () => this.#parts.admin.job(job.id).status())),
    )
  }

  async read(job: JobRecord, source: Reading['source'], ask: () => Promise<JobStatus>): Promise<void> {
    const [life, askedAt] = [lifeOf(job), this.#parts.now()]
    this.#record(life, { source, askedAt }, await ask().catch(statusInError))
  }

  /** A list must have every job whose state cannot have changed since `readStatuses`. */
  async readLists(kind: 'open' | 'final'): Promise<void> {
    const { admin, topic, jobs, now } = this.#parts
    for (const state of kind === 'open' ? OPEN_STATES : FINAL_STATES) {
      const askedAt = now()
      const listed = new Set<string>()
      for await (const status of admin.jobs(topic, { state })) {
        listed.add(status.id)
        this.#record(lifeOf(jobs.find(({ id }) => id === status.id)!), { source: 'list', askedAt }, status)
      }
      for (const job of jobs) {
        const { runs, readings } = lifeOf(job)
        const isRunning = runs.some((run) => run.startedAt < askedAt && run.ending === undefined)
        const latest = readings.findLast(({ source }) => source === 'status')!
        const mustBeListed = isRunning ? state === 'active' : isFinal(latest) && latest.state === state
        if (mustBeListed && !listed.has(job.id))
          this.violations.push({ check: 'job-unlisted', detail: `the ${state} jobs lack job ${job.offset}` })
      }
    }
  }

  /** Call it once every job has finished. */
  async checkCounts(): Promise<void> {
    const { admin, topic, jobs } = this.#parts
    const states = jobs.map(
      (job) => lifeOf(job).readings.findLast(({ source }) => source === 'status')!.state,
    )
    for (const [state, { count, accuracy }] of Object.entries(
      await settledCounts(() => admin.countJobs(topic)),
    )) {
      const expected = states.filter((one) => one === state).length
      const detail = `${expected} jobs are ${state}, but the count is ${count} (${accuracy})`
      if (accuracy !== 'exact' || count !== expected) this.violations.push({ check: 'job-count', detail })
    }
  }

  /** Waits in the background for the result of each job, once in each life. */
  awaitResults(): void {
    for (const job of this.#parts.jobs) {
      const life = lifeOf(job)
      if (this.#waits.has(life) || life.readings.some(({ source }) => source === 'result')) continue
      const stopping = new AbortController()
      const ended = this.#awaitResult(job, stopping.signal)
      // `stopWaiting` reports the error.
      ended.catch(() => undefined)
      this.#waits.set(life, { stopping, ended })
    }
  }

  /** Call it before a job begins a new life. */
  async stopWaiting(): Promise<void> {
    const waits = [...this.#waits.values()]
    this.#waits.clear()
    for (const { stopping } of waits) stopping.abort()
    await Promise.all(waits.map(({ ended }) => ended))
  }

  async #awaitResult(job: JobRecord, signal: AbortSignal): Promise<void> {
    const [life, askedAt] = [lifeOf(job), this.#parts.now()]
    try {
      const result = await this.#parts.admin.job(job.id).result({ signal })
      this.#record(life, { source: 'result', askedAt }, { state: 'completed', result })
    } catch (error) {
      if (!signal.aborted) this.#record(life, { source: 'result', askedAt }, statusInError(error))
    }
  }

  #record(
    life: Life,
    request: Pick<Reading, 'source' | 'askedAt'>,
    { state, attempts, result, progress, error }: Omit<Reading, 'source' | 'askedAt' | 'atMs'>,
  ): void {
    life.readings.push({ ...request, atMs: this.#parts.now(), state, attempts, result, progress, error })
  }
}

function statusInError(error: unknown): JobStatus {
  if (error instanceof JobError && error.job !== undefined) return error.job
  throw error
}
