import type { KeepJobs, MoveToDelayedOpts, RetryJobOpts } from 'bullmq'
import { ignoring } from '../errors.js'
import { applyTrims, recordRule, trimSoon } from '../jobs/trims.js'
import { type FinalState, type Keep, KEEP_OPTIONS, keepOf, keepsNothing } from '../keep.js'
import { limitedMsOf } from '../queue/rate-limit.js'
import { DAY_MS } from '../queue/side-topic.js'
import { claimLock, complete, endAttempt, type Ending } from '../worker/attempts.js'
import { JobSource, type NextJob } from '../worker/job-source.js'
import { EditMethods, type JobRef } from './edit-methods.js'

type Finish<Value> = [
  job: JobRef,
  value: Value,
  removal: boolean | number | KeepJobs | undefined,
  token: string,
  fetchNext: boolean,
  failure?: Ending['failure'],
]
type Delay = [jobId: string, now: number, delayMs: number, token?: string, options?: MoveToDelayedOpts]

interface Finished {
  readonly result: NextJob | undefined
  readonly finishedOn: number
}

/** The methods of `IQueueBackend` that start and end attempts. */
export abstract class WorkerMethods extends EditMethods {
  readonly minimumBlockTimeout = 0.001
  protected readonly source = new JobSource(this.queue, this.options, (error) => this.emit('error', error))

  abstract waitUntilReady(): Promise<void>

  moveToActive(token: string): Promise<NextJob> {
    return this.source.next(token, this.waitUntilReady())
  }

  /** The score is the time at which BullMQ should fetch. */
  async waitForJob(timeoutSeconds: number): Promise<{ member: string; score: number }> {
    return { member: '0', score: (await this.source.wait(timeoutSeconds * 1000)) ? 0 : Infinity }
  }

  disconnectBlocking(): Promise<void> {
    this.source.interrupt()
    return Promise.resolve()
  }

  /** The next fetch starts a native worker. */
  reconnectBlocking(): Promise<void> {
    return Promise.resolve()
  }

  async moveToCompleted(...[{ id }, value, removal, token, fetchNext]: Finish<unknown>): Promise<Finished> {
    const keep = await this.#ruleFor('completed', removal)
    const lock = await claimLock(this.queue, id!, token, 'moveToFinished')
    const finished = await this.#finish(complete(this.queue, lock, value), token, fetchNext)
    trimSoon(this.queue, { state: 'completed', keep, jobId: lock.message.jobId })
    return finished
  }

  async moveToFailed(
    ...[{ id: jobId }, failedReason, removal, token, fetchNext, failure]: Finish<string>
  ): Promise<Finished> {
    const { queue } = this
    const keep = await this.#ruleFor('failed', removal)
    const lock = await claimLock(queue, jobId!, token, 'moveToFinished')
    const fail = async (): Promise<void> => {
      await endAttempt(queue, lock, { kind: 'fail', command: 'moveToFinished', failure })
      const attemptsMade = lock.job.attemptsMade + 1
      queue.events.add('failed', { jobId, failedReason, prev: 'active' })
      if (attemptsMade >= (lock.job.opts.attempts ?? 0))
        queue.events.add('retries-exhausted', { jobId, attemptsMade })
      trimSoon(queue, { state: 'failed', keep, jobId: lock.message.jobId })
      if (!keepsNothing(keep)) return
      // The trim needs its job's time.
      if (keep.count !== 0) await applyTrims(queue)
      await queue.job(lock.message.jobId).discard()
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
    const reported = ended.then(() => this.queue.events.add('delayed', { jobId, delay: now + delayMs }))
    return (await this.#finish(reported, token, options.fetchNext === true)).result ?? []
  }

  async retryJob(jobId: string, _lifo: boolean, token?: string, options: RetryJobOpts = {}): Promise<void> {
    await this.#end(jobId, token, { kind: 'retry', command: 'retryJob', failure: options.fieldsToUpdate })
    this.queue.events.add('waiting', { jobId, prev: 'active' })
  }

  async moveJobFromActiveToWait(jobId: string, token?: string): Promise<number> {
    await this.#end(jobId, token, { kind: 'postpone', command: 'moveJobFromActiveToWait' })
    this.queue.events.add('waiting', { jobId, prev: 'active' })
    return limitedMsOf(this.queue.notes)
  }

  /** The broker has already redelivered these jobs. */
  moveStalledJobsToWait(): Promise<string[]> {
    return Promise.resolve(this.source.stalledIds.splice(0))
  }

  /** It extends the lease too, because the caller may be about to block the event loop. */
  async extendLock(id: string, token: string, durationMs: number): Promise<number> {
    if (!this.#renew(id, token, durationMs)) return 0
    const extended = this.queue.locks
      .get(id)!
      .message.extend({ leaseMs: Math.min(Math.max(durationMs, 1000), DAY_MS) })
    return (await extended.then(() => 1, ignoring('LEASE_EXPIRED', 'JOB_CANCELLED'))) ?? 0
  }

  /** Returns the jobs whose locks are lost. */
  extendLocks(ids: string[], tokens: string[], durationMs: number): Promise<string[]> {
    return Promise.resolve(ids.filter((id, index) => !this.#renew(id, tokens[index]!, durationMs)))
  }

  #renew(id: string, token: string, durationMs: number): boolean {
    const lock = this.queue.locks.get(id)
    if (lock?.token !== token || lock.message.signal.aborted) return false
    lock.expiresAt = performance.now() + durationMs
    return true
  }

  async #ruleFor(state: FinalState, own: Finish<unknown>[2]): Promise<Keep> {
    const keep = keepOf(own ?? this.options[KEEP_OPTIONS[state]])
    if ((own ?? undefined) === undefined && this.#isWorker) await recordRule(this.queue, state, keep)
    return keep
  }

  /** A `Queue` has no worker settings, so it must neither record them nor join the group. */
  get #isWorker(): boolean {
    return this.options.lockDuration !== undefined
  }

  async #end(id: string, token: string | undefined, ending: Ending): Promise<void> {
    await endAttempt(this.queue, await claimLock(this.queue, id, token, ending.command), ending)
  }

  async #finish(ending: Promise<void>, token: string, fetchNext: boolean): Promise<Finished> {
    const finishedOn = Date.now()
    if (fetchNext && this.#isWorker) return { result: await this.source.nextAfter(token, ending), finishedOn }
    await ending
    return { result: undefined, finishedOn }
  }
}
