import type { JobStatus } from '@sluice/client'
import type { SharedQueue } from '../queue/shared-queue.js'
import { firstOf, rangeOf } from '../range.js'
import { idOf } from './envelope.js'
import { isCleaned, isHidden, stateOf } from './lookup.js'
import { nextTicks } from './schedulers.js'

/** The number of jobs that a count or a list examines to tell apart what the broker does not. */
const SCANNED_MAX = 1000
const REMEMBERED_MAX = 100_000

/** Lists the jobs of one of BullMQ's types: finished ones with the latest first, and the others with the oldest first. */
export async function* jobsOfType(queue: SharedQueue, type: string): AsyncGenerator<JobStatus> {
  const { native } = queue
  if (type === 'completed') yield* completedJobs(queue)
  else if (type === 'failed') yield* native.jobs({ state: 'failed', order: 'finished', data: true })
  else if (type === 'active') yield* native.jobs({ state: 'active', data: true })
  else
    for await (const job of native.jobs({
      state: [type === 'delayed' ? 'delayed' : 'waiting', 'retrying'],
      data: true,
    }))
      if (stateOf(job) === (type === 'wait' ? 'waiting' : type)) yield job
}

/** A job stays `retrying` after its backoff, when BullMQ calls it waiting. */
export async function dueRetries({ native }: SharedQueue, limit = SCANNED_MAX): Promise<JobStatus[]> {
  return (await firstOf(native.jobs({ state: 'retrying' }), limit)).filter(
    (job) => stateOf(job) !== 'delayed',
  )
}

export async function* completedJobs(
  { native, notes }: SharedQueue,
  hiddenMax = SCANNED_MAX,
): AsyncGenerator<JobStatus> {
  let hiddenCount = 0
  for await (const job of native.jobs({ state: 'completed', order: 'finished', data: true })) {
    if (isCleaned(notes, job)) return
    if (!isHidden(notes, job)) yield job
    else if (++hiddenCount >= hiddenMax) return
  }
}

/** Returns the prioritised jobs among the oldest waiting ones, in the order of their delivery. */
async function prioritizedJobs({ native, notes }: SharedQueue, data: boolean): Promise<JobStatus[]> {
  if (notes.get('flag', 'priorities') === undefined) return []
  const jobs = await firstOf(native.jobs({ state: ['waiting', 'retrying'], limit: SCANNED_MAX, data }))
  return jobs.filter((job) => stateOf(job) === 'prioritized').sort(byPriority)
}

export function byPriority(a: JobStatus, b: JobStatus): number {
  return b.priority! - a.priority!
}

async function* waitingJobs(queue: SharedQueue, isAscending: boolean): AsyncGenerator<JobStatus> {
  const prioritized = new Set((await prioritizedJobs(queue, false)).map(({ id }) => id))
  for await (const job of queue.native.jobs({
    state: ['waiting', 'retrying'],
    order: isAscending ? 'oldest' : 'newest',
    data: true,
  }))
    if (!prioritized.has(job.id) && stateOf(job) !== 'delayed') yield job
}

/** Returns at least the `count` jobs that are due first. */
async function delayedJobs(queue: SharedQueue, count: number): Promise<{ id: string; dueAt: number }[]> {
  const [delayed, retrying, ticks] = await Promise.all([
    firstOf(queue.native.jobs({ state: 'delayed', data: true }), count),
    firstOf(queue.native.jobs({ state: 'retrying', data: true })),
    nextTicks(queue),
  ])
  const jobs = [...delayed, ...retrying.filter((job) => stateOf(job) === 'delayed')].map((job) => ({
    id: remember(queue, job),
    dueAt: job.retryAt ?? job.deliverAt ?? 0,
  }))
  return [...jobs, ...ticks].sort((a, b) => a.dueAt - b.dueAt)
}

interface Range {
  readonly start: number
  readonly end: number
  readonly isAscending: boolean
}

export async function listIds(
  queue: SharedQueue,
  type: string,
  { start, end, isAscending }: Range,
): Promise<string[]> {
  const needed = start < 0 || end < 0 ? Infinity : end + 1
  const idsOf = (jobs: readonly JobStatus[]): string[] => jobs.map((job) => remember(queue, job))
  const select = (ids: string[], isInOrder: boolean): string[] =>
    rangeOf(isInOrder ? ids : ids.reverse(), start, end)
  if (type === 'wait' || type === 'waiting')
    return select(idsOf(await firstOf(waitingJobs(queue, isAscending), needed)), true)
  if (type === 'prioritized') return select(idsOf(await prioritizedJobs(queue, true)), isAscending)
  const isInOrder = isAscending === (type === 'active' || type === 'delayed')
  const count = isInOrder ? needed : Infinity
  if (type === 'delayed')
    return select(
      (await delayedJobs(queue, count)).map(({ id }) => id),
      isInOrder,
    )
  return select(idsOf(await firstOf(jobsOfType(queue, type), count)), isInOrder)
}

export async function countJobs(
  queue: SharedQueue,
  types: readonly string[],
  dueBefore?: number,
): Promise<number[]> {
  const counts = await queue.native.countJobs()
  const due = counts.retrying.count > 0 ? (await dueRetries(queue)).length : 0
  const splitsWaiting =
    counts.waiting.count + due > 0 && types.some((type) => ['wait', 'waiting', 'prioritized'].includes(type))
  const prioritized = splitsWaiting ? (await prioritizedJobs(queue, false)).length : 0
  const countOf = async (type: string): Promise<number> => {
    if (type === 'wait' || type === 'waiting') return Math.max(counts.waiting.count + due - prioritized, 0)
    if (type === 'prioritized') return prioritized
    if (type === 'active' || type === 'failed') return counts[type].count
    if (type === 'completed') return countCompleted(queue, counts.completed.count)
    if (type === 'repeat') return (await nextTicks(queue)).length
    if (type !== 'delayed') return 0
    if (dueBefore !== undefined)
      return (await delayedJobs(queue, Infinity)).filter(({ dueAt }) => dueAt < dueBefore).length
    return counts.delayed.count + Math.max(counts.retrying.count - due, 0) + (await nextTicks(queue)).length
  }
  return Promise.all(types.map(countOf))
}

async function countCompleted(queue: SharedQueue, storedCount: number): Promise<number> {
  const { notes } = queue
  const hidesMany =
    (notes.get('flag', 'removeOnComplete') ?? notes.get('time', 'cleanedBefore')) !== undefined
  if (hidesMany) return (await firstOf(completedJobs(queue), SCANNED_MAX)).length
  return Math.max(storedCount - notes.names('removed').length, 0)
}

/** Returns BullMQ's id of a listed job. */
function remember({ listed }: SharedQueue, job: JobStatus): string {
  const id = idOf(job.receiptId, job.data?.headers)
  if (id !== job.receiptId) listed.set(id, job.id)
  if (listed.size > REMEMBERED_MAX) listed.delete(listed.keys().next().value!)
  return id
}
