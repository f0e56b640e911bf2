import { allEnded } from './bulk-steps.js'
import type { JobListOptions } from './job-options.js'
import type { JobStatus } from './job-status.js'

type JobList = AsyncGenerator<JobStatus, void, undefined>
/** Jobs are listed by section, and by time within a section. */
type Rank = readonly [section: number, time: number]

/** Merges the lists of several topics in the order that the cluster gives to each. Of equal jobs, the earlier list's goes first, except in a reversed order. */
export async function* mergeJobs(
  lists: readonly JobList[],
  {
    order,
    limit = Infinity,
    olderThanMs,
    signal,
  }: Pick<JobListOptions, 'order' | 'olderThanMs' | 'limit' | 'signal'>,
): JobList {
  const headOf = async (list: JobList): Promise<{ list: JobList; job: JobStatus; rank: Rank }[]> => {
    const { done, value: job } = await list.next()
    return done === true ? [] : [{ list, job, rank: rankOf(job, order) }]
  }
  // In a selection by age, the first topic is read before the others, because its response fixes the cutoff for all.
  const leading = olderThanMs === undefined ? [] : [await headOf(lists[0]!)]
  const heads = [...leading, ...(await allEnded(lists.slice(leading.length).map(headOf)))].flat()
  if (order === 'earliest-finished') heads.reverse()
  for (let left = limit; heads.length > 0;) {
    signal?.throwIfAborted()
    const first = heads.reduce((best, head) => (precedes(head.rank, best.rank) ? head : best))
    yield first.job
    if (--left === 0) return
    heads.splice(heads.indexOf(first), 1, ...(await headOf(first.list)))
  }
}

function precedes([section, time]: Rank, [otherSection, otherTime]: Rank): boolean {
  return section === otherSection ? time < otherTime : section < otherSection
}

function rankOf(job: JobStatus, order: JobListOptions['order']): Rank {
  if (order === 'earliest-finished') {
    const [section, time] = rankOf(job, 'finished')
    return [-section, -time]
  }
  const { state, deliverAt = 0, publishedAt, startedAt, finishedAt } = job
  if (state === 'delayed') return [0, deliverAt]
  // The start time stands in for the finish time of a failed job that has none, because it blocks its key.
  const endedAt = finishedAt ?? (state === 'failed' ? startedAt : undefined)
  if (order === 'finished' && endedAt !== undefined) return [1, -endedAt]
  if (publishedAt === undefined) return [3, 0]
  if (order === 'oldest') return [2, publishedAt]
  return [2, order === 'newest' || order === 'finished' ? -publishedAt : 0]
}
