import { formatJobCursor, type JobCount, type JobListRequest, type JobView } from '@sluice/contracts'
import {
  CANCELLED_DELAYS_MAX,
  CANCELLED_FROM,
  CANCELLED_TO,
  type FinishRank,
  type ScheduledKey,
} from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { type DelayedJobsParts, listedViewOf, search } from './delayed-jobs.js'
import { filtersOf, type JobOwner, lineageOfAll } from './job-owners.js'
import type { JobViewPage } from './job-view.js'

export const FIRST_CANCELLED: ScheduledKey = [CANCELLED_FROM, 0]
/**
 * The number from which a job's sequence is subtracted to give its rank, because a list by finish time runs from higher
 * ranks to lower ones.
 */
const SEQUENCE_END = 1e14

/**
 * A page of jobs with their ranks by finish time. `end` is the rank up to which it is complete, or `undefined` if no
 * other jobs follow.
 */
export interface RankedViews {
  readonly jobs: readonly { readonly rank: FinishRank; readonly view: JobView }[]
  readonly end: FinishRank | undefined
}

/** Reads a group's jobs that were cancelled while delayed, latest first. */
export class CancelledDelays {
  readonly #parts: DelayedJobsParts
  readonly #owners: readonly JobOwner[]

  constructor(parts: DelayedJobsParts, owners: readonly JobOwner[]) {
    this.#parts = parts
    this.#owners = owners
  }

  async list(request: JobListRequest): Promise<JobViewPage> {
    const { after } = request
    const { found, next } = await this.#search(
      request,
      after?.kind === 'cancelled' ? after.from : FIRST_CANCELLED,
    )
    const task = new Task('job list', { owner: request.topic })
    return {
      jobs: await task.map(found, (record) => listedViewOf(this.#parts, request, record)),
      ...(next && { next: formatJobCursor({ kind: 'cancelled', from: next }) }),
    }
  }

  /** Returns a page of the jobs after a rank, for a list by finish time. */
  async rank(request: JobListRequest, [time, place]: FinishRank): Promise<RankedViews> {
    const { found, next } = await this.#search(request, [CANCELLED_TO - time, SEQUENCE_END - place + 1])
    const rankOf = (dueAt: number, sequence: number): FinishRank => [
      CANCELLED_TO - dueAt,
      SEQUENCE_END - sequence,
    ]
    return {
      jobs: found.map((record) => ({
        rank: rankOf(record.dueAt, record.sequence),
        view: listedViewOf(this.#parts, request, record),
      })),
      end: next && rankOf(next[0], next[1] - 1),
    }
  }

  async count(): Promise<JobCount> {
    const { jobKeys, partitions } = this.#parts
    const log = await jobKeys.scheduleLog(this.#owners[0]!.consumer.topic)
    const query = {
      kind: 'waiting',
      from: [CANCELLED_TO, 0],
      countMax: 1,
      includesUnsent: true,
      isCancelled: true,
      lineage: lineageOfAll(this.#owners),
    } as const
    const { cancelledCount = 0, groupCancelledCount = 0 } =
      (log && (await partitions.listScheduled(log.groupId, query, this.#parts))) ?? {}
    const count = cancelledCount + groupCancelledCount
    const accuracy = cancelledCount < CANCELLED_DELAYS_MAX ? 'exact' : 'at_least'
    if (count === 0 || filtersOf(this.#owners) === undefined) return { count, accuracy }
    const { found, next } = await this.#search({ countMax: Infinity }, FIRST_CANCELLED)
    return { count: found.length, accuracy: next === undefined ? accuracy : 'at_least' }
  }

  async #search(
    wanted: Pick<JobListRequest, 'countMax' | 'key' | 'cutoffAt'>,
    from: ScheduledKey,
  ): ReturnType<typeof search> {
    const log = await this.#parts.jobKeys.scheduleLog(this.#owners[0]!.consumer.topic)
    if (log === undefined) return { found: [] }
    const dueAtMin = Math.max(CANCELLED_FROM, CANCELLED_TO - (wanted.cutoffAt ?? Infinity))
    return search(this.#parts, log, {
      from: from[0] < dueAtMin ? [dueAtMin, 0] : from,
      isCancelled: true,
      wanted,
      filters: filtersOf(this.#owners),
      lineage: lineageOfAll(this.#owners),
      countMax: wanted.countMax,
    })
  }
}
