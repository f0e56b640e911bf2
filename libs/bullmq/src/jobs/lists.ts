import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf } from '../rules/ids.js'
import { type Range, readRange } from '../rules/ranges.js'
import { stateOf } from '../rules/states.js'
import { nextTicks } from './schedulers.js'

/** The most ids in `SharedQueue.listed`. */
const REMEMBERED_MAX = 100_000

/** Returns the jobs whose backoff has ended, among the first `limit` retrying jobs. BullMQ counts these jobs as waiting. */
export async function dueRetries(queue: SharedQueue, limit: number): Promise<JobStatus[]> {
  return (await firstOf(queue.native.jobs({ state: 'retrying' }), limit)).filter(
    (job) => stateOf(queue.notes, job) !== 'delayed',
  )
}

/** Returns BullMQ's ids for a range of the jobs of one type. */
export async function listIds(queue: SharedQueue, type: string, range: Range): Promise<string[]> {
  const ids = await readRange(range, async (isAscending, start, end) => {
    if (type !== 'delayed')
      return (await queue.store.list(type, isAscending, start, end)).map((job) => remember(queue, job))
    const delayed = await delayedJobs(queue, isAscending ? end : Infinity)
    return (isAscending ? delayed : delayed.reverse()).slice(start, end).map(({ id }) => id)
  })
  // BullMQ reverses an ascending range of these types, because they are lists in Redis.
  return range.isAscending && (type === 'waiting' || type === 'active') ? ids.reverse() : ids
}

/** Returns a count for each of BullMQ's types. With `dueBefore`, a delayed job counts only if it is due before that time. */
export async function countJobs(
  queue: SharedQueue,
  types: readonly string[],
  dueBefore?: number,
): Promise<number[]> {
  const counts: Partial<Record<string, number>> = await queue.store.count(types)
  const countOf = async (type: string): Promise<number> => {
    const count = counts[type] ?? 0
    if (type === 'delayed' && dueBefore !== undefined)
      return (await delayedJobs(queue, Infinity)).filter(({ dueAt }) => dueAt < dueBefore).length
    return type === 'delayed' || type === 'repeat' ? count + (await nextTicks(queue)).length : count
  }
  return Promise.all(types.map(countOf))
}

/**
 * Returns the jobs that BullMQ calls delayed, sorted by due time, including retries that back off and the next jobs of
 * schedulers. The list is complete only for its first `count` entries.
 */
async function delayedJobs(queue: SharedQueue, count: number): Promise<{ id: string; dueAt: number }[]> {
  const [delayed, retrying, ticks] = await Promise.all([
    firstOf(queue.native.jobs({ state: 'delayed', data: true }), count),
    firstOf(queue.native.jobs({ state: 'retrying', data: true })),
    nextTicks(queue),
  ])
  const jobs = [...delayed, ...retrying.filter((job) => stateOf(queue.notes, job) === 'delayed')].map(
    (job) => ({
      id: remember(queue, job),
      dueAt: Math.max(job.retryAt ?? job.deliverAt ?? 0, queue.notes.get('dueAt', job.receiptId) ?? 0),
    }),
  )
  return [...jobs, ...ticks].sort((a, b) => a.dueAt - b.dueAt)
}

/** Returns BullMQ's id of a listed job, and remembers Sluice's id for the lookup that follows. */
function remember({ listed }: SharedQueue, job: JobStatus): string {
  const id = idOf(job.receiptId, job.data?.headers)
  if (id !== job.id) listed.set(id, job.id)
  if (listed.size > REMEMBERED_MAX) listed.delete(listed.keys().next().value!)
  return id
}
