import { onAbort } from '../on-abort.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { mayBeInOutbox } from './job-reference.js'
import { JobError, jobErrorOf, type JobFields, type JobStatus } from './job-status.js'
import type { JobWatcher, WatchedJob } from './job-watcher.js'

/** The options of `job.result()`. */
export interface ResultOptions {
  /**
   * How long to wait, in milliseconds. The job continues after a timeout. By default the wait for a job is unlimited, and
   * the client's `timeoutMs` limits the wait for a group, topic or `dedupKey` that does not exist yet.
   */
  readonly timeoutMs?: number | undefined
  /** Ends the wait, but does not cancel the job. */
  readonly signal?: AbortSignal | undefined
  /** Called when the job's progress has changed. It can miss values. If it throws, `result()` rejects. */
  readonly onProgress?: ((progress: unknown) => void) | undefined
}

interface ResultWaitParts {
  readonly watcher: JobWatcher
  readonly options: ResultOptions
  readonly clientTimeoutMs: number
  readonly decode: (job: JobFields) => JobStatus
  readonly resolve: (job: JobFields, status: JobStatus) => void
  readonly reject: (error: unknown) => void
}

/**
 * One call of `job.result()`. It watches the job until it has ended, and then resolves or rejects. A retriable error,
 * or a job, group or topic that may not exist yet, is an _obstacle_ that the wait outlasts. Without `timeoutMs`, obstacles fail the wait once they have lasted for the client's timeout.
 */
export class ResultWait implements WatchedJob {
  id: string
  version: string | undefined
  readonly #parts: ResultWaitParts
  readonly #unlisten: (() => void) | undefined
  readonly #hasTimeout: boolean
  #timer: NodeJS.Timeout | undefined
  #job: JobFields | undefined
  #status: JobStatus | undefined
  /** The error that currently keeps the job's status from being known. A timeout rejects with it, if it is set. */
  #obstacle: SluiceError | undefined

  /** Starts the timeout, and listens to the signal, which must not have aborted yet. */
  constructor(id: string, parts: ResultWaitParts) {
    const { timeoutMs, signal } = parts.options
    this.id = id
    this.#parts = parts
    this.#hasTimeout = typeof timeoutMs === 'number'
    if (this.#hasTimeout) this.#timer = setTimeout(() => this.#timeOut(), timeoutMs)
    this.#unlisten = signal && onAbort(signal, () => this.#fail(signal.reason))
  }

  onResponse(job: JobFields | undefined): void {
    try {
      if (job !== undefined) this.#update(job.was_completed === true ? { ...job, state: 'completed' } : job)
    } catch (error) {
      this.#fail(error)
      return
    }
    const status = this.#status
    const error = status && jobErrorOf(status)
    if (status?.state === 'unknown' && mayBeInOutbox(this.id)) this.#setObstacle(error)
    else if (error !== undefined) this.#fail(error)
    else if (status?.state === 'completed') {
      this.#end()
      this.#parts.resolve(this.#job!, status)
    } else if (status !== undefined) this.#setObstacle(undefined)
  }

  onError(error: unknown): void {
    // A missing group or topic may still appear: the first worker creates the group, and an outbox relay may create the
    // topic.
    const isEarly =
      (isCode(error, 'GROUP_NOT_FOUND') && this.#status === undefined) ||
      (isCode(error, 'TOPIC_NOT_FOUND') && mayBeInOutbox(this.id))
    if (error instanceof SluiceError && (error.retriable || isEarly)) this.#setObstacle(error)
    else this.#fail(error)
  }

  #update(job: JobFields): void {
    const previous = this.#job
    this.#job = job
    // The permanent id replaces a key, which can expire or pass to another job.
    this.id = job.job_id
    this.version = job.version
    this.#status = this.#parts.decode(job)
    if (job.progress !== undefined && progressTextOf(job) !== progressTextOf(previous))
      this.#parts.options.onProgress?.(job.progress)
  }

  #setObstacle(obstacle: SluiceError | undefined): void {
    const isFirst = this.#obstacle === undefined
    this.#obstacle = obstacle
    if (this.#hasTimeout) return
    if (obstacle === undefined) clearTimeout(this.#timer)
    else if (isFirst) this.#timer = setTimeout(() => this.#timeOut(), this.#parts.clientTimeoutMs)
  }

  #timeOut(): void {
    const state = this.#status?.state ?? 'unfinished'
    const text = `Job ${this.id} was still ${state} after ${this.#parts.options.timeoutMs} ms. It has not been cancelled.`
    this.#fail(this.#obstacle ?? new JobError('JOB_TIMEOUT', text, this.#status))
  }

  #fail(error: unknown): void {
    this.#end()
    this.#parts.reject(error)
  }

  #end(): void {
    clearTimeout(this.#timer)
    this.#unlisten?.()
    this.#parts.watcher.delete(this)
  }
}

function progressTextOf(job: JobFields | undefined): string | undefined {
  return job?.progress_text ?? JSON.stringify(job?.progress)
}
