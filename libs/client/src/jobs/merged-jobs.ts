import { allEnded } from './bulk-steps.js'
import type { JobListOptions } from './job-options.js'
import type { JobStatus } from './job-status.js'

type JobList = AsyncGenerator<JobStatus, void, undefined>
type Order = JobListOptions['order']
/** A job's sort key, compared number by number. In most orders it is a section of the list, and then a time. */
type Rank = readonly number[]

/** Maps each reversed order to the order that it reverses. */
const REVERSED: Partial<Record<NonNullable<Order>, Order>> = {
  'earliest-finished': 'finished',
  'reverse-delivery': 'delivery',
}

/**
 * Merges the sorted lists of several topics into one list with the same order. Of two jobs with the same rank, that of
 * the earlier list goes first, or in a reversed order that of the later list.
 */
export async function* mergeJobs(
  lists: readonly JobList[],
  {
    order,
    limit = Infinity,
    olderThanMs,
    signal,
  }: Pick<JobListOptions, 'order' | 'olderThanMs' | 'limit' | 'signal'>,
): JobList {
  const forward = order && REVERSED[order]
  const sign = forward === undefined ? 1 : -1
  const headOf = async (list: JobList): Promise<{ list: JobList; job: JobStatus; rank: Rank }[]> => {
    const { done, value: job } = await list.next()
    return done === true ? [] : [{ list, job, rank: rankOf(job, forward ?? order).map((one) => sign * one) }]
  }
  // In a selection by age, the first topic is read before the others, because its response fixes the cutoff for all.
  const leading = olderThanMs === undefined ? [] : [await headOf(lists[0]!)]
  const heads = [...leading, ...(await allEnded(lists.slice(leading.length).map(headOf)))].flat()
  if (forward !== undefined) heads.reverse()
  for (let left = limit; heads.length > 0;) {
    signal?.throwIfAborted()
    const first = heads.reduce((best, head) => (precedes(head.rank, best.rank) ? head : best))
    yield first.job
    if (--left === 0) return
    heads.splice(heads.indexOf(first), 1, ...(await headOf(first.list)))
  }
}

function precedes(rank: Rank, other: Rank): boolean {
  const place = rank.findIndex((one, i) => one !== other[i])
  return place >= 0 && rank[place]! < other[place]!
}

function rankOf(job: JobStatus, order: Order): Rank {
  const { state, deliverAt = 0, retryAt = 0, priority = 0, publishedAt, startedAt, finishedAt } = job
  if (order === 'delivery') return [retryAt, -priority, publishedAt ?? 0]
  if (state === 'delayed') return [0, deliverAt]
  // A failed job that blocks its key has no finish time, so it is sorted by its start time.
  const endedAt = finishedAt ?? (state === 'failed' ? startedAt : undefined)
  if (order === 'finished' && endedAt !== undefined) return [1, -endedAt]
  if (publishedAt === undefined) return [3, 0]
  if (order === 'oldest') return [2, publishedAt]
  return [2, order === 'newest' || order === 'finished' ? -publishedAt : 0]
}
