import { setTimeout } from 'node:timers/promises'
import { type JobStatus, SluiceError } from '@sluice/client'
import type { JobProgress, RetryOptions } from 'bullmq'
import { explainSharing, ignoring, missingJob, notInState, unsupported } from '../errors.js'
import { type EditedJob, editJob } from '../jobs/edited-job.js'
import { findVisible, requireJob } from '../jobs/lookup.js'
import { drain, obliterate, removeJob } from '../jobs/removal.js'
import { rejectNextTick } from '../jobs/schedulers.js'
import { applyTrims } from '../jobs/trims.js'
import type { History } from '../queue/note-table.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf } from '../rules/ids.js'
import { fitsJob } from '../rules/job-values.js'
import { stateOf, stateOfType, timeOf } from '../rules/states.js'
import type { QueueSettings } from './queue-settings.js'

export interface JobRef {
  readonly id?: string | undefined
}

const NO_HISTORY: History = { made: 0, started: 0, stalls: 0 }
const RETRIED_AT_ONCE = 100
const PROMOTION_MS = 30_000

/**
 * The methods of `IQueueBackend` that change jobs without their locks. BullMQ repeats `promoteJobs()`,
 * `retryFinishedJobs()` and `obliterate()` until they return 0, which they do after one call.
 */
export class JobEdits {
  readonly #queue: SharedQueue
  readonly #settings: QueueSettings

  constructor(queue: SharedQueue, settings: QueueSettings) {
    this.#queue = queue
    this.#settings = settings
  }

  async updateData({ id }: JobRef, data: unknown = {}): Promise<void> {
    const json = JSON.stringify(data)
    await this.#edit(id!, 'updateData', async ({ receiptId }) => {
      await this.#queue.readyFor('dataHazard')
      await this.#queue.notes.set('data', receiptId, json)
    })
  }

  async updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    const { notes, events } = this.#queue
    // Redis reads a value without JSON, such as `undefined`, as 0.
    const data = (JSON.stringify(progress) as string | undefined) ?? '0'
    const value = JSON.parse(data) as JobProgress
    await this.#edit(jobId, 'updateProgress', async ({ receiptId, lock }) => {
      const isNative = lock !== undefined && fitsJob('progress', data, value)
      if (lock !== undefined) lock.job.progress = value
      if (isNative) lock.message.progress(value)
      // An existing note overrides the broker's value, so it must be updated too.
      if (!isNative || lock.progressWriteCount > 0 || notes.get('progress', receiptId) !== undefined) {
        if (lock !== undefined) lock.progressWriteCount++
        try {
          await notes.set('progress', receiptId, value)
          await notes.refresh()
        } finally {
          if (lock !== undefined) lock.progressWriteCount--
        }
      }
      events.add('progress', { jobId, data })
    })
  }

  addLog(id: string, row: string, keepCount = 0): Promise<number> {
    const { logs } = this.#queue
    const keep = keepCount > 0 ? keepCount : undefined
    return this.#edit(id, 'addLog', async ({ receiptId, lock }) => {
      await logs.edit(receiptId, { row, keep })
      const count =
        lock?.logCount === undefined
          ? (await logs.read(receiptId)).length
          : Math.min(lock.logCount + 1, keep ?? Infinity)
      if (lock !== undefined) lock.logCount = count
      return count
    })
  }

  clearLogs(id: string, keep = 0): Promise<void> {
    return editJob(this.#queue, id, async (job) => {
      if (job !== undefined) await this.#queue.logs.edit(job.receiptId, { keep })
      if (job?.lock !== undefined) job.lock.logCount = undefined
    })
  }

  async changeDelay(jobId: string, delay: number): Promise<void> {
    // Like Redis, this accepts a fraction, a negative delay and a numeric string.
    const delayMs = Math.max(Math.ceil(delay), 0)
    await rejectNextTick(this.#queue, jobId, 'changeDelay()')
    const { id, receiptId, state } = await requireJob(this.#queue, jobId, 'changeDelay')
    if (state === 'retrying')
      throw unsupported(
        'changeDelay() for a job that has already run',
        'Use promote(), or remove the job and add it again.',
      )
    const moved =
      state === 'delayed'
        ? await this.#queue
            .job(id)
            .reschedule({ delayMs })
            .catch(explainSharing)
            .catch(ignoring('JOB_NOT_DELAYED'))
        : undefined
    if (moved === undefined) throw notInState(jobId, 'delayed', 'changeDelay')
    await this.#queue.notes.set('delayMs', receiptId, delayMs)
    this.#queue.events.add('delayed', { jobId, delay: moved.deliverAt ?? Date.now() })
  }

  async promote(jobId: string): Promise<void> {
    await rejectNextTick(this.#queue, jobId, 'promote()')
    const found = await requireJob(this.#queue, jobId, 'promote')
    const { id, receiptId, state, data } = found
    const job = this.#queue.job(id)
    const isPostponed = state === 'waiting' && stateOf(this.#queue.notes, found) === 'delayed'
    if (state === 'retrying' || isPostponed) await this.#queue.notes.delete('dueAt', receiptId)
    const isPromoted =
      state === 'retrying'
        ? await this.#retryIn('retrying', id)
        : state === 'delayed' &&
          (await job.promote().catch(explainSharing).catch(ignoring('JOB_NOT_DELAYED'))) !== undefined
    if (!isPromoted && !isPostponed) throw notInState(jobId, 'delayed', 'promote')
    if (state === 'delayed') await this.#awaitPublished(id, jobId, 'bullmq-debounce' in data.headers)
    this.#queue.events.add('waiting', { jobId, prev: 'delayed' })
  }

  async promoteJobs(): Promise<number> {
    const { notes, native } = this.#queue
    await this.#queue.refresh()
    await Promise.all(notes.names('dueAt').map((id) => notes.delete('dueAt', id)))
    await native.promoteJobs({ all: true }).catch(explainSharing)
    return 0
  }

  async retryFinishedJob({ id }: JobRef, state: string, options: RetryOptions = {}): Promise<void> {
    const job = await requireJob(this.#queue, id!, 'reprocessJob')
    if (job.state === state) rejectCompleted(state, 'retry()')
    if (job.state !== state || !(await this.#retry(job, options)))
      throw notInState(id!, state, 'reprocessJob')
  }

  async retryFinishedJobs(state = 'failed', _count?: number, time = Date.now()): Promise<number> {
    rejectCompleted(state, 'retryJobs()')
    await this.#queue.refresh()
    const batch: JobStatus[] = []
    const retryBatch = (): Promise<unknown> => Promise.all(batch.splice(0).map((job) => this.#retry(job, {})))
    for await (const job of this.#queue.native.jobs({ state: 'failed', data: true }))
      if (timeOf(job) <= time && batch.push(job) === RETRIED_AT_ONCE) await retryBatch()
    await retryBatch()
    return 0
  }

  /** Removes a job. Returns 1 if the job is gone, and 0 if a worker has it. */
  async remove(jobId: string): Promise<number> {
    await rejectNextTick(this.#queue, jobId, 'remove()')
    await applyTrims(this.#queue)
    const job = await findVisible(this.#queue, jobId, true)
    if (job === undefined) return 1
    if (!(await removeJob(this.#queue, job))) return 0
    this.#queue.events.add('removed', {
      jobId,
      prev: stateOf(this.#queue.notes, job).replace('waiting', 'wait'),
    })
    return 1
  }

  async drain(includesDelayed: boolean): Promise<void> {
    await this.#queue.refresh()
    await drain(this.#queue, includesDelayed)
  }

  async cleanJobsByState(type: string, time: number, limit = 0): Promise<string[]> {
    if (type === 'active')
      throw unsupported('clean() for active jobs', 'Use sluice.queue(topic).cancelJobs().')
    await applyTrims(this.#queue)
    await this.#queue.refresh()
    const ids = await this.#queue.store.clean({
      type: stateOfType(type),
      time,
      limit: limit > 0 ? limit : Infinity,
    })
    this.#queue.events.add('cleaned', { count: ids.length })
    return ids
  }

  async obliterate({ force }: { readonly force: boolean }): Promise<number> {
    await obliterate(this.#queue, force)
    await this.#settings.removeQueueMetaFields(this.#queue.notes.names('meta'))
    await this.#queue.native.resume()
    return 0
  }

  /**
   * Waits until a promoted job is in its topic, so that no later job overtakes it. It throws if the job was removed before
   * that, or if an `add()` has replaced a debounced one.
   */
  async #awaitPublished(id: string, jobId: string, isDebounced: boolean): Promise<void> {
    const startedAt = performance.now()
    for (;;) {
      const { state, was_completed: wasCompleted } = await this.#queue.statuses.read(id)
      const isReplaced = isDebounced && state === 'unknown' && wasCompleted !== true
      if (isReplaced || state === 'cancelled') throw missingJob(jobId, 'promote')
      if (state !== 'delayed') return
      const elapsedMs = performance.now() - startedAt
      if (elapsedMs > PROMOTION_MS)
        throw new SluiceError('OVERLOADED', `Job ${jobId} is due, but not waiting yet.`, {
          retriable: true,
          outcome: 'unknown',
        })
      await setTimeout(Math.min(elapsedMs / 4, 250))
    }
  }

  /** Like `editJob`, but rejects if no job has the id. */
  #edit<Result>(id: string, command: string, edit: (job: EditedJob) => Promise<Result>): Promise<Result> {
    return editJob(this.#queue, id, async (job) => {
      if (job !== undefined) return edit(job)
      await rejectNextTick(this.#queue, id, 'a change')
      throw missingJob(id, command)
    })
  }

  /** Retries a failed job, and returns whether the broker did so. A note keeps the job's attempts, which the broker resets. */
  async #retry({ id, receiptId, attempts, data }: JobStatus, options: RetryOptions): Promise<boolean> {
    const { notes, events } = this.#queue
    const history = notes.get('history', receiptId) ?? NO_HISTORY
    await notes.set('history', receiptId, {
      ...history,
      made: options.resetAttemptsMade === true ? 0 : Math.max(history.made, attempts),
      started: options.resetAttemptsStarted === true ? 0 : Math.max(history.started, attempts),
      failedReason: undefined,
      processedOn: undefined,
      retries: (history.retries ?? 0) + 1,
    })
    const retried = await this.#retryIn('failed', id)
    if (retried) events.add('waiting', { jobId: idOf(receiptId, data?.headers), prev: 'failed' })
    return retried
  }

  /** Retries a job only if it still has this state, and returns whether it did. */
  async #retryIn(state: 'retrying' | 'failed', id: string): Promise<boolean> {
    return (await this.#queue.job(id).retry({ states: [state] })).retried
  }
}

function rejectCompleted(state: string, method: string): void {
  if (state === 'completed') throw unsupported(`${method} for completed jobs`, 'Add the job again.')
}
