import {
  formatJobCursor,
  type JobCount,
  type JobListRequest,
  type JobView,
  type ScheduledPage,
} from '@sluice/contracts'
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
 * The most records that a page reads when it lists the earliest cancellations first, against the log's order. One
 * search can read this many, even if they all have the largest size.
 */
const REWOUND_MAX = 500

const rankOf = ([dueAt, sequence]: ScheduledKey): FinishRank => [
  CANCELLED_TO - dueAt,
  SEQUENCE_END - sequence,
]

/**
 * A page of the records of cancelled jobs. It is complete up to the schedule log's position `end`, which is `undefined`
 * if no other records follow.
 */
interface Records {
  readonly found: ScheduledPage['messages']
  readonly end: ScheduledKey | undefined
}

/**
 * A page of jobs with their ranks by finish time. `end` is the rank up to which it is complete, or `undefined` if no
 * other jobs follow.
 */
export interface RankedViews {
  readonly jobs: readonly { readonly rank: FinishRank; readonly view: JobView }[]
  readonly end: FinishRank | undefined
}

/** Reads a group's jobs that were cancelled while delayed. The schedule log has them latest first. */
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
      jobs: await task.map(found, (record) => listedViewOf(request, record)),
      ...(next && { next: formatJobCursor({ kind: 'cancelled', from: next }) }),
    }
  }

  /** Returns a page of the jobs after a rank, for a list by finish time. */
  async rank(request: JobListRequest, after: FinishRank, countMax: number): Promise<RankedViews> {
    const key: ScheduledKey = [CANCELLED_TO - after[0], SEQUENCE_END - after[1]]
    const { found, end } = await (request.order === 'earliest-finished'
      ? this.#readBefore(request, key, Math.min(countMax, REWOUND_MAX))
      : this.#readAfter(request, key))
    return {
      jobs: found.map((record) => ({
        rank: rankOf([record.dueAt, record.sequence]),
        view: listedViewOf(request, record),
      })),
      end: end && rankOf(end),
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

  async #readAfter(request: JobListRequest, [dueAt, sequence]: ScheduledKey): Promise<Records> {
    const { found, next } = await this.#search(request, [dueAt, sequence + 1])
    return { found, end: next && [next[0], next[1] - 1] }
  }

  async #readBefore(request: JobListRequest, to: ScheduledKey, countMax: number): Promise<Records> {
    const { jobKeys, partitions } = this.#parts
    const log = await jobKeys.scheduleLog(request.topic)
    if (log === undefined) return { found: [], end: undefined }
    const lineage = lineageOfAll(this.#owners)
    const query = { kind: 'waiting', from: to, countMax, isCancelled: true, rewinds: true, lineage } as const
    const { rewoundTo } = await partitions.listScheduled(log.groupId, query, this.#parts)
    const { found, next } = await this.#search(
      { ...request, countMax: Infinity },
      rewoundTo ?? FIRST_CANCELLED,
      to,
    )
    // The search stops before `to` only if thousands of jobs were cancelled since the rewind. The page is then empty,
    // and the next request starts again from `to`.
    if (next !== undefined) return { found: [], end: to }
    const isPastCutoff = rewoundTo !== undefined && rankOf(rewoundTo)[0] > (request.cutoffAt ?? Infinity)
    return { found: found.toReversed(), end: isPastCutoff ? undefined : rewoundTo }
  }

  async #search(
    wanted: Pick<JobListRequest, 'countMax' | 'key' | 'cutoffAt'>,
    from: ScheduledKey,
    to?: ScheduledKey,
  ): ReturnType<typeof search> {
    const log = await this.#parts.jobKeys.scheduleLog(this.#owners[0]!.consumer.topic)
    if (log === undefined) return { found: [] }
    const dueAtMin = Math.max(CANCELLED_FROM, CANCELLED_TO - (wanted.cutoffAt ?? Infinity))
    return search(this.#parts, log, {
      from: from[0] < dueAtMin ? [dueAtMin, 0] : from,
      to,
      isCancelled: true,
      wanted,
      filters: filtersOf(this.#owners),
      lineage: lineageOfAll(this.#owners),
      countMax: wanted.countMax,
    })
  }
}
