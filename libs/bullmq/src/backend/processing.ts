import type { KeepJobs, MoveToDelayedOpts, RetryJobOpts, WorkerOptions } from 'bullmq'
import { ignoring } from '../errors.js'
import { applyTrims, recordRule, trimSoon } from '../jobs/trims.js'
import { idsOf, type Lock } from '../queue/lock.js'
import { limitedMsOf } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { DAY_MS } from '../queue/side-topic.js'
import { type FinalState, type Keep, KEEP_OPTIONS, keepOf, keepsNothing } from '../rules/keep.js'
import { Wakeup } from '../wakeup.js'
import { claimLock, complete, endAttempt, type Ending } from '../worker/attempts.js'
import { JobSource, type NextJob } from '../worker/job-source.js'
import type { JobRef } from './job-edits.js'

type Finish<Value> = [
  job: JobRef,
  value: Value,
  removal: boolean | number | KeepJobs | undefined,
  token: string,
  fetchNext: boolean,
  failure?: Ending['failure'],
]
type Delay = [jobId: string, now: number, delayMs: number, token?: string, options?: MoveToDelayedOpts]

interface Owner {
  /** Resolves when the queue exists and the worker is announced. */
  readonly ready: () => Promise<void>
  readonly onError: (error: unknown) => void
}

interface Finished {
  readonly result: NextJob | undefined
  readonly finishedOn: number
}

/** How long the notes from an attempt's start count as current, and how long the attempt's end waits for newer ones. */
const RULE_MS = { trusted: 100, awaited: 1000 }

/** The methods of `IQueueBackend` that start and end attempts. */
export class Processing {
  readonly #queue: SharedQueue
  readonly #options: WorkerOptions
  readonly source: JobSource
  readonly #ready: () => Promise<void>
  readonly #onError: Owner['onError']

  constructor(queue: SharedQueue, options: WorkerOptions, { ready, onError }: Owner) {
    this.#queue = queue
    this.#options = options
    this.source = new JobSource(queue, options, onError)
    this.#ready = ready
    this.#onError = onError
  }

  moveToActive(token: string): Promise<NextJob> {
    return this.source.next(token, this.#ready())
  }

  /**
   * Waits until a job is ready, or for the timeout. The score is the time at which BullMQ should fetch: 0 for now, or
   * `Infinity` if the wait was interrupted.
   */
  async waitForJob(timeoutSeconds: number): Promise<{ member: string; score: number }> {
    return { member: '0', score: (await this.source.wait(timeoutSeconds * 1000)) ? 0 : Infinity }
  }

  disconnectBlocking(): Promise<void> {
    this.source.interrupt()
    return Promise.resolve()
  }

  /** Does nothing, because the next fetch starts a native worker. */
  reconnectBlocking(): Promise<void> {
    return Promise.resolve()
  }

  async moveToCompleted(...[{ id }, value, removal, token, fetchNext]: Finish<unknown>): Promise<Finished> {
    const queue = this.#queue
    const keep = await this.#ruleFor('completed', removal)
    const lock = await claimLock(queue, id!, token, 'moveToFinished')
    const completed = complete(queue, lock, value, keep.count === 0).then(async () => {
      trimSoon(queue, { state: 'completed', keep, jobId: lock.message.jobId, finishedAt: Date.now() })
      // With an age of 0, the ack cannot discard the job, because applying the rule (a trim) needs the job's finish
      // time. The trim therefore runs at once, and removes this job too.
      if (keep.age === 0) await applyTrims(queue).catch(this.#onError)
    })
    const restored = this.#restoreRule('completed', removal, keep, lock)
    return this.#finish(
      completed.then(() => restored),
      token,
      fetchNext,
    )
  }

  async moveToFailed(
    ...[{ id: jobId }, failedReason, removal, token, fetchNext, failure]: Finish<string>
  ): Promise<Finished> {
    const queue = this.#queue
    const keep = await this.#ruleFor('failed', removal)
    const lock = await claimLock(queue, jobId!, token, 'moveToFinished')
    const { retries = 0 } = queue.notes.get('history', lock.message.receiptId) ?? {}
    const fail = async (): Promise<void> => {
      await Promise.all([
        endAttempt(queue, lock, { kind: 'fail', command: 'moveToFinished', failure }),
        this.#restoreRule('failed', removal, keep, lock),
      ])
      const attemptsMade = lock.job.attemptsMade + 1
      queue.events.add('failed', { ...idsOf(lock), retries, failedReason, prev: 'active' })
      if (attemptsMade >= (lock.job.opts.attempts ?? 0))
        queue.events.add('retries-exhausted', { jobId, attemptsMade })
      trimSoon(queue, { state: 'failed', keep, jobId: lock.message.jobId, finishedAt: Date.now() })
      if (!keepsNothing(keep)) return
      // A trim reads its job's finish time, so it must run before that job is discarded.
      if (keep.count !== 0) await applyTrims(queue)
      await queue.job(lock.message.jobId).discard().catch(queue.setup.keepFailedJobs)
    }
    return this.#finish(fail(), token, fetchNext)
  }

  async moveToDelayed(
    ...[jobId, now, delayMs, token = '0', options = {}]: Delay
  ): Promise<NextJob | undefined> {
    const kind = options.skipAttempt === true ? 'postpone' : 'retry'
    const ended = this.#end(jobId, token, {
      kind,
      command: 'moveToDelayed',
      delayMs,
      failure: options.fieldsToUpdate,
    })
    const reported = ended.then(() => this.#queue.events.add('delayed', { jobId, delay: now + delayMs }))
    return (await this.#finish(reported, token, options.fetchNext === true)).result ?? []
  }

  async retryJob(jobId: string, _lifo: boolean, token?: string, options: RetryJobOpts = {}): Promise<void> {
    await this.#end(jobId, token, { kind: 'retry', command: 'retryJob', failure: options.fieldsToUpdate })
    this.#queue.events.add('waiting', { jobId, prev: 'active' })
  }

  async moveJobFromActiveToWait(jobId: string, token?: string): Promise<number> {
    await this.#end(jobId, token, { kind: 'postpone', command: 'moveJobFromActiveToWait' })
    this.#queue.events.add('waiting', { jobId, prev: 'active' })
    return limitedMsOf(this.#queue.notes)
  }

  /** Returns the ids of the jobs that have stalled since the last call. The broker has already redelivered those jobs. */
  moveStalledJobsToWait(): Promise<string[]> {
    return Promise.resolve(this.source.stalledIds.splice(0))
  }

  /**
   * Renews a lock, and returns 0 if it is lost. It also extends the lease, because the caller may be about to block the
   * event loop.
   */
  async extendLock(id: string, token: string, durationMs: number): Promise<number> {
    if (!this.#renew(id, token, durationMs)) return 0
    const extended = this.#queue.locks
      .get(id)!
      .message.extend({ leaseMs: Math.min(Math.max(durationMs, 1000), DAY_MS) })
    return (await extended.then(() => 1, ignoring('LEASE_EXPIRED', 'JOB_CANCELLED'))) ?? 0
  }

  /** Renews locks, and returns the ids of the jobs whose locks are lost. */
  extendLocks(ids: string[], tokens: string[], durationMs: number): Promise<string[]> {
    return Promise.resolve(ids.filter((id, index) => !this.#renew(id, tokens[index]!, durationMs)))
  }

  #renew(id: string, token: string, durationMs: number): boolean {
    const lock = this.#queue.locks.get(id)
    if (lock?.token !== token || lock.message.signal.aborted) return false
    lock.expiresAt = performance.now() + durationMs
    return true
  }

  /** Returns the rule for keeping a finished job. If the job has no rule of its own, the worker's rule is recorded first. */
  async #ruleFor(state: FinalState, own: Finish<unknown>[2]): Promise<Keep> {
    const keep = keepOf(own ?? this.#options[KEEP_OPTIONS[state]])
    if (this.#usesWorkerRule(own)) await recordRule(this.#queue, state, keep)
    return keep
  }

  /**
   * Records the worker's rule again if another worker has recorded its own during the attempt, because readers would apply
   * that one to this job. It runs beside the attempt's end, which must not wait for it and risk its lease.
   */
  async #restoreRule(state: FinalState, own: Finish<unknown>[2], keep: Keep, { job }: Lock): Promise<void> {
    if (!this.#usesWorkerRule(own) || Date.now() - job.processedOn! <= RULE_MS.trusted) return
    const restoring = this.#queue.notes.refresh().then(() => recordRule(this.#queue, state, keep))
    await new Wakeup().wait(RULE_MS.awaited, restoring)
  }

  #usesWorkerRule(own: Finish<unknown>[2]): boolean {
    return (own ?? undefined) === undefined && this.#isWorker
  }

  /**
   * Whether the backend belongs to a `Worker`. A `Queue` has no worker settings, so it must neither record them nor join the
   * group.
   */
  get #isWorker(): boolean {
    return this.#options.lockDuration !== undefined
  }

  async #end(id: string, token: string | undefined, ending: Ending): Promise<void> {
    await endAttempt(this.#queue, await claimLock(this.#queue, id, token, ending.command), ending)
  }

  async #finish(ending: Promise<void>, token: string, fetchNext: boolean): Promise<Finished> {
    const finishedOn = Date.now()
    if (fetchNext && this.#isWorker) return { result: await this.source.nextAfter(token, ending), finishedOn }
    await ending
    return { result: undefined, finishedOn }
  }
}
