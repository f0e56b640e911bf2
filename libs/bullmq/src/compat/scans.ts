// Below feature level 11, the broker neither distinguishes all of BullMQ's states nor lists jobs in BullMQ's orders, so
// the backend scans the jobs.
import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import { dueRetries } from '../jobs/lists.js'
import type { Counts } from '../queue/job-store.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { stateOf } from '../rules/states.js'
import { byPriority } from './cleaning.js'
import { isCleaned, isHidden } from './hiding.js'

/** The most jobs that a count or a list scans to separate states that the broker counts together. */
const SCANNED_MAX = 1000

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
      if (stateOf(queue.notes, job) === type) yield job
}

/** Lists the visible completed jobs, with the latest first. The list ends after `hiddenMax` hidden jobs. */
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

/**
 * Returns at least the first `count` jobs of a type, if it has that many. If the broker lists the type only in the
 * opposite order, all its jobs are read. Prioritised jobs are found only among the oldest `SCANNED_MAX` waiting or
 * retrying jobs.
 */
export async function scanList(
  queue: SharedQueue,
  type: string,
  isAscending: boolean,
  count: number,
): Promise<JobStatus[]> {
  if (type === 'waiting') return firstOf(waitingJobs(queue, isAscending), count)
  const isInOrder = isAscending === (type === 'active' || type === 'prioritized')
  const jobs = await (type === 'prioritized'
    ? prioritizedJobs(queue, true)
    : firstOf(jobsOfType(queue, type), isInOrder ? count : Infinity))
  return isInOrder ? jobs : jobs.reverse()
}

export async function scanCounts(queue: SharedQueue, types: readonly string[]): Promise<Counts> {
  const counts = await queue.native.countJobs()
  const due = counts.retrying.count > 0 ? (await dueRetries(queue, SCANNED_MAX)).length : 0
  const splitsWaiting =
    counts.waiting.count + due > 0 && types.some((type) => type === 'waiting' || type === 'prioritized')
  const prioritized = splitsWaiting ? (await prioritizedJobs(queue, false)).length : 0
  return {
    waiting: Math.max(counts.waiting.count + due - prioritized, 0),
    prioritized,
    delayed: counts.delayed.count + Math.max(counts.retrying.count - due, 0),
    active: counts.active.count,
    completed: types.includes('completed') ? await countCompleted(queue, counts.completed.count) : 0,
    failed: counts.failed.count,
  }
}

export async function scanPriorities(
  { native, notes }: SharedQueue,
  priorities: readonly number[],
): Promise<number[]> {
  const counts = new Map<number, number>()
  for await (const job of native.jobs({ state: ['waiting', 'retrying'] })) {
    const priority = -(job.priority ?? 0)
    if (stateOf(notes, job) !== 'delayed') counts.set(priority, (counts.get(priority) ?? 0) + 1)
  }
  return priorities.map((priority) => counts.get(priority) ?? 0)
}

/** Returns the prioritised jobs among the oldest waiting ones, in the order of their delivery. */
async function prioritizedJobs({ native, notes }: SharedQueue, data: boolean): Promise<JobStatus[]> {
  if (notes.get('flag', 'priorities') === undefined) return []
  const jobs = await firstOf(native.jobs({ state: ['waiting', 'retrying'], limit: SCANNED_MAX, data }))
  return jobs.filter((job) => stateOf(notes, job) === 'prioritized').sort(byPriority)
}

async function* waitingJobs(queue: SharedQueue, isAscending: boolean): AsyncGenerator<JobStatus> {
  const prioritized = new Set((await prioritizedJobs(queue, false)).map(({ id }) => id))
  for await (const job of queue.native.jobs({
    state: ['waiting', 'retrying'],
    order: isAscending ? 'oldest' : 'newest',
    data: true,
  }))
    if (!prioritized.has(job.id) && stateOf(queue.notes, job) !== 'delayed') yield job
}

async function countCompleted(queue: SharedQueue, storedCount: number): Promise<number> {
  const { notes } = queue
  const hidesMany =
    (notes.get('flag', 'removeOnComplete') ?? notes.get('time', 'cleanedBefore')) !== undefined
  if (hidesMany) return (await firstOf(completedJobs(queue), SCANNED_MAX)).length
  return Math.max(storedCount - notes.names('removed').length, 0)
}
