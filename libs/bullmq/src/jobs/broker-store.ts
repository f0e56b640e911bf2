import type { JobCounts, JobQuery, JobStatus, PrioritySelector } from '@sluice/client'
import { ignoring } from '../errors.js'
import { firstOf } from '../first-of.js'
import { nextRunOf } from '../next-run.js'
import type { CleanRequest, Counts } from '../queue/job-store.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import type { BriefStatus } from '../queue/statuses.js'
import { envelopeOf } from '../rules/envelope.js'
import { idOf, keyOf } from '../rules/ids.js'
import { type FinalState, hasCount, isFinalState, type Keep, keepOf, keepsNothing } from '../rules/keep.js'
import { isFinished, isGone, jobsUpTo, stateOf } from '../rules/states.js'
import { cleanable, removeJobs } from './removal.js'
import { isTrimmed, ruleOf, trimRecent } from './trims.js'

/** The broker's limits for the `skip` of a list, and for the priorities of a count. */
const SKIPPED_MAX = 10_000
const PRIORITIES_MAX = 200
/** The error code for a selection by priority in a group that ignores priorities, because its order is not `any`. */
const IGNORES_PRIORITIES = 'GROUP_MISMATCH'
/**
 * The native priorities that belong to each of BullMQ's types of ready jobs, with the most urgent first. Only native
 * producers give a job a positive priority.
 */
const PRIORITIES = new Map<string, readonly PrioritySelector[]>([
  ['waiting', [0]],
  ['prioritized', [{ min: 1 }, { max: -1 }]],
])

/** The part of a `JobStore` in which the broker decides about ids and removals, and counts and orders the jobs. */
export class BrokerStore {
  readonly #queue: SharedQueue
  readonly #trimRecent = {
    completed: nextRunOf(() => trimRecent(this.#queue, 'completed')),
    failed: nextRunOf(() => trimRecent(this.#queue, 'failed')),
  }

  constructor(queue: SharedQueue) {
    this.#queue = queue
  }

  async isTaken(id: string): Promise<boolean> {
    const status = await this.#statusOf(`key:${keyOf(id)}`)
    return status !== undefined && isFinished(status) && !(await this.isFreed(status.job_id))
  }

  async isFreed(id: string): Promise<boolean> {
    const queue = this.#queue
    const before = await this.#statusOf(id)
    if (before === undefined) return false
    const { state } = before
    if (!isFinalState(state)) return isGone(before) || state === 'cancelling'
    const job = queue.job(id)
    const [status, data] = await Promise.all([job.status(), job.data().catch(ignoring('JOB_DATA_NOT_FOUND'))])
    await queue.notes.refresh()
    const found = { ...status, ...(data && { data }) }
    // A result can outlast its message. BullMQ no longer finds such a job, so it must not keep its id.
    const isRemoved =
      state === 'completed'
        ? data === undefined || this.isHidden(found)
        : keepsNothing(ruleOf(queue.notes, found, state))
    if (!isRemoved) await this.#trimRecent[state]()
    // If the access key may not discard a job that Redis has removed, `add()` fails, instead of dropping the new job.
    if (
      isRemoved ||
      (state === 'failed' && queue.setup.hasKeptFailedJobs && (await isTrimmed(queue, status)))
    )
      await job.discard({ states: [state] })
    return isGone(await queue.statuses.read(id))
  }

  /**
   * Returns whether a completed job's own `removeOnComplete` keeps nothing. Such a job still exists if a native worker,
   * which ignores that option, has completed it.
   */
  isHidden({ state, data }: JobStatus): boolean {
    return state === 'completed' && keepsNothing(keepOf(envelopeOf(data?.headers).opts.removeOnComplete))
  }

  async remove({ id, state, retryAt }: JobStatus): Promise<JobStatus> {
    const job = this.#queue.job(id)
    const ready = state !== 'delayed' && retryAt === undefined
    return isFinalState(state)
      ? job.discard({ states: [state] })
      : job.cancel({ active: false, ready, delayed: !ready })
  }

  async endCancelling(): Promise<void> {
    const queue = this.#queue
    const running = await firstOf(queue.native.jobs({ state: 'active' }))
    const cancelling = running.filter(({ state }) => state === 'cancelling')
    await Promise.all(
      cancelling.map(({ id }) => queue.job(id).cancel({ force: true }).catch(ignoring('JOB_UNKNOWN'))),
    )
  }

  async removeAllCompleted(): Promise<void> {
    await this.#queue.native.discardJobs({ all: true, states: ['completed'] })
  }

  async trim(state: FinalState, keep: Keep, time: number): Promise<void> {
    const { native } = this.#queue
    const states = [state]
    if (keep.age !== undefined)
      await native.discardJobs({ states, finishedBy: Math.max(Math.floor(time - keep.age * 1000), 0) })
    if (hasCount(keep)) await native.discardJobs({ states, finishedBy: time, keep: Math.floor(keep.count) })
  }

  async clean({ type, time, limit }: CleanRequest): Promise<string[]> {
    const queue = this.#queue
    if (!isFinalState(type)) {
      // Redis examines only the first `limit` jobs. Delayed jobs are not listed in its order, so all are examined.
      const jobs = this.#jobs(type, { data: true })
      const examined = type === 'delayed' ? jobs : await firstOf(jobs, limit)
      return removeJobs(queue, await firstOf(jobsUpTo(time, cleanable(queue, examined, time)), limit))
    }
    const { jobs = [] } = await queue.native.discardJobs({
      states: [type],
      finishedBy: Math.max(Math.floor(time), 0),
      order: 'earliest-finished',
      limit: Number.isSafeInteger(limit) ? limit : undefined,
      returnJobs: true,
    })
    const headersOf = async (id: string) =>
      (await queue.job(id).data().catch(ignoring('JOB_DATA_NOT_FOUND')))?.headers
    const ids: string[] = []
    for (const { id, receiptId, headers } of jobs) ids.push(idOf(receiptId, headers ?? (await headersOf(id))))
    return ids
  }

  async count(types: readonly string[]): Promise<Counts> {
    const { native } = this.#queue
    const split = await native.countJobs({ priorities: [0] }).catch(ignoring(IGNORES_PRIORITIES))
    const found = split ?? (await native.countJobs())
    const { waiting, retrying, delayed, active, completed, failed } = found
    const [due, plain] = [retrying.due ?? 0, split?.priorities![0] ?? waiting]
    const prioritized = split ? Math.max(waiting.count + due - plain.count, 0) : 0
    const counts = {
      waiting: waiting.count + due - prioritized,
      prioritized,
      delayed: delayed.count + retrying.count - due,
      active: active.count,
      completed: completed.count,
      failed: failed.count,
    }
    // If the broker's count of a type is only a lower bound, the type's jobs are listed and counted, because BullMQ
    // cannot mark a count as inexact.
    for (const type of Object.keys(counts) as (keyof Counts)[]) {
      const sources =
        type === 'waiting' || type === 'prioritized' ? [waiting, retrying, plain] : [found[type]]
      if (types.includes(type) && sources.some(isLowerBound))
        counts[type] = await sizeOf(this.#jobs(type, {}))
    }
    return counts
  }

  async countPerPriority(priorities: readonly number[]): Promise<number[]> {
    const counts: JobCounts['waiting'][] = []
    for (const left = priorities.map((priority) => 0 - priority); left.length > 0;) {
      const selection = { priorities: left.splice(0, PRIORITIES_MAX) }
      const found = await this.#queue.native.countJobs(selection).catch(ignoring(IGNORES_PRIORITIES))
      if (found === undefined || found.priorities!.some(isLowerBound)) return this.#scanPriorities(priorities)
      counts.push(...found.priorities!)
    }
    return counts.map(({ count }) => count)
  }

  async list(type: string, isAscending: boolean, start: number, end: number): Promise<JobStatus[]> {
    // The broker skips jobs only in a list of finished ones, because the backend may filter the other lists itself.
    const skip = isFinalState(type) ? Math.min(start, SKIPPED_MAX) : 0
    const paging = {
      data: true,
      skip,
      ...(isFinalState(type) && Number.isSafeInteger(end) && { limit: end - skip }),
    }
    return (await firstOf(this.#jobs(type, paging, isAscending), end - skip)).slice(start - skip)
  }

  async #scanPriorities(priorities: readonly number[]): Promise<number[]> {
    const counts = new Map<number, number>()
    const jobs = this.#queue.native.jobs({ state: ['waiting', 'retrying'] })
    for await (const job of this.#withState(false, jobs)) {
      const priority = -(job.priority ?? 0)
      counts.set(priority, (counts.get(priority) ?? 0) + 1)
    }
    return priorities.map((priority) => counts.get(priority) ?? 0)
  }

  /** Returns `undefined` if no worker has created the group yet, so that no job has finished. */
  #statusOf(id: string): Promise<BriefStatus | undefined> {
    return this.#queue.statuses.read(id).catch(ignoring('GROUP_NOT_FOUND'))
  }

  /** Lists the jobs of one of BullMQ's types in the order that they have on Redis. Delayed jobs are in no order. */
  async *#jobs(type: string, query: JobQuery, isAscending = true): AsyncGenerator<JobStatus> {
    const list = (more: JobQuery): AsyncGenerator<JobStatus> => this.#queue.native.jobs({ ...query, ...more })
    if (isFinalState(type))
      yield* list({ state: type, order: isAscending ? 'earliest-finished' : 'finished' })
    else if (type === 'active') yield* list({ state: type, order: isAscending ? 'oldest' : 'newest' })
    else if (type === 'delayed') yield* this.#withState(true, list({ state: ['delayed', 'retrying'] }))
    else {
      const ready = {
        state: ['waiting', 'retrying'],
        order: isAscending ? 'delivery' : 'reverse-delivery',
      } as const
      const selectors = PRIORITIES.get(type) ?? []
      try {
        for (const priority of isAscending ? selectors : selectors.toReversed())
          yield* this.#withState(false, list({ ...ready, priority }))
      } catch (error) {
        ignoring(IGNORES_PRIORITIES)(error)
        if (type === 'waiting') yield* this.#withState(false, list(ready))
      }
    }
  }

  async *#withState(isDelayed: boolean, jobs: AsyncIterable<JobStatus>): AsyncGenerator<JobStatus> {
    for await (const job of jobs) if ((stateOf(this.#queue.notes, job) === 'delayed') === isDelayed) yield job
  }
}

function isLowerBound({ accuracy }: JobCounts['waiting']): boolean {
  return accuracy === 'at_least'
}

async function sizeOf(jobs: AsyncIterator<JobStatus>): Promise<number> {
  let count = 0
  while ((await jobs.next()).done !== true) count++
  return count
}
