import type { JobStatus } from '@sluice/client'
import { ignoring } from '../errors.js'
import { findJob } from '../jobs/lookup.js'
import { cleanable, removeJobs, removeListed } from '../jobs/removal.js'
import { ruleOf, trimRecent } from '../jobs/trims.js'
import { nextRunOf } from '../next-run.js'
import type { CleanRequest, Counts, JobStore } from '../queue/job-store.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf, keyOf } from '../rules/ids.js'
import { type FinalState, isFinalState, type Keep, keepsNothing } from '../rules/keep.js'
import { isFinished, isGone, timeOf } from '../rules/states.js'
import { planClean } from './cleaning.js'
import type { Flags } from './flags.js'
import { hideBefore, hideCompleted, isCleaned, isHidden } from './hiding.js'
import { completedJobs, jobsOfType, scanCounts, scanList, scanPriorities } from './scans.js'
import { completedCutoffOf, discardAgeMsOf, failedBeyondCount } from './trimming.js'

/**
 * The store below feature level 11, which works as in version 0.9.0. It hides removed completed jobs instead of
 * discarding them, and checks whether a custom id is taken before it publishes the job.
 */
export class HidingStore implements JobStore {
  readonly dedupUntil = 'finished'
  readonly discardsWithAck = false
  readonly #queue: SharedQueue
  readonly #flags: Flags
  readonly #trimRecent: Readonly<Record<FinalState, () => Promise<void>>> = {
    completed: nextRunOf(() => trimRecent(this.#queue, 'completed')),
    failed: nextRunOf(() => trimRecent(this.#queue, 'failed')),
  }

  constructor(queue: SharedQueue, flags: Flags) {
    this.#flags = flags
    this.#queue = queue
  }

  /**
   * Returns whether a job holds this custom id. A finished job has freed its dedup key, but keeps its custom id until
   * it is removed.
   */
  async isTaken(id: string): Promise<boolean> {
    const status = await this.#queue.statuses.read(`key:${keyOf(id)}`)
    return isFinished(status) ? this.#isKept(id) : !isGone(status)
  }

  isHidden(job: JobStatus): boolean {
    return isHidden(this.#queue.notes, job)
  }

  async remove(job: JobStatus): Promise<JobStatus> {
    const queue = this.#queue
    if (job.state === 'failed') return queue.job(job.id).discard()
    if (job.state !== 'completed') return queue.job(job.id).cancel()
    await queue.notes.set('removed', job.receiptId, true)
    return { ...job, state: 'unknown' }
  }

  removeAllCompleted(): Promise<void> {
    return hideCompleted(this.#queue)
  }

  async beforeRule(previous: Keep, next: Keep): Promise<void> {
    if (keepsNothing(next)) await this.#flags.raise('removeOnComplete')
    // The jobs that the previous rule has removed must not reappear.
    if (keepsNothing(previous)) await hideCompleted(this.#queue)
  }

  async trim(state: FinalState, keep: Keep, time: number): Promise<void> {
    const queue = this.#queue
    const { native } = queue
    if (state === 'completed')
      return hideBefore(queue, await completedCutoffOf(this.#visibleJobs(), keep, time))
    const olderThanMs = discardAgeMsOf(keep, { time, now: Date.now() })
    if (olderThanMs !== undefined) await native.discardJobs({ all: true, olderThanMs })
    await removeJobs(queue, await failedBeyondCount(native.jobs({ state, order: 'finished' }), keep, time))
  }

  async clean(request: CleanRequest): Promise<string[]> {
    const queue = this.#queue
    const { type } = request
    const listed = type === 'completed' ? completedJobs(queue, Infinity) : jobsOfType(queue, type)
    const jobs = isFinalState(type) ? listed : cleanable(queue, listed, request.time)
    const { selected, hiddenBefore } = await planClean(jobs, request)
    if (hiddenBefore !== undefined) await hideBefore(queue, hiddenBefore)
    const removed = await Promise.all(
      selected.map(async (job) => timeOf(job) < (hiddenBefore ?? 0) || removeListed(queue, job)),
    )
    return selected
      .filter((_, index) => removed[index] === true)
      .map((job) => idOf(job.receiptId, job.data?.headers))
  }

  count(types: readonly string[]): Promise<Counts> {
    return scanCounts(this.#queue, types)
  }

  countPerPriority(priorities: readonly number[]): Promise<number[]> {
    return scanPriorities(this.#queue, priorities)
  }

  async list(type: string, isAscending: boolean, start: number, end: number): Promise<JobStatus[]> {
    return (await scanList(this.#queue, type, isAscending, end)).slice(start, end)
  }

  /**
   * Returns whether a finished job still exists after the pending removals. Redis removes jobs as a job finishes, so a job
   * that only awaits its trim must not make a new job a duplicate.
   */
  async #isKept(id: string): Promise<boolean> {
    const queue = this.#queue
    const job = await findJob(queue, id)
    if (job?.state !== 'completed' && job?.state !== 'failed') return job !== undefined
    const removing = keepsNothing(ruleOf(queue.notes, job, job.state))
      ? removeListed(queue, job)
      : this.#trimRecent[job.state]()
    await removing.catch(ignoring('FORBIDDEN'))
    return (await findJob(queue, id)) !== undefined
  }

  /** Lists the visible completed jobs, with the latest first. It reads their data only if a rule may hide some of them. */
  async *#visibleJobs(): AsyncGenerator<JobStatus> {
    const { native, notes } = this.#queue
    if (notes.get('flag', 'removeOnComplete') !== undefined) yield* completedJobs(this.#queue)
    else
      for await (const job of native.jobs({ state: 'completed', order: 'finished' })) {
        if (isCleaned(notes, job)) return
        if (notes.get('removed', job.receiptId) !== true) yield job
      }
  }
}
