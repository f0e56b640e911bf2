import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf } from '../rules/ids.js'
import { countToRead, isWaitingType, type Range, selectRange } from '../rules/ranges.js'
import { byPriority, stateOf } from '../rules/states.js'
import { isCleaned, isHidden } from './hiding.js'
import { nextTicks } from './schedulers.js'

/** The most jobs that a count or a list scans to separate states that the broker counts together. */
const SCANNED_MAX = 1000
/** The most ids in `SharedQueue.listed`. */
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

/** Returns the jobs whose backoff has ended, among the first `limit` retrying jobs. BullMQ counts these jobs as waiting. */
export async function dueRetries({ native }: SharedQueue, limit = SCANNED_MAX): Promise<JobStatus[]> {
  return (await firstOf(native.jobs({ state: 'retrying' }), limit)).filter(
    (job) => stateOf(job) !== 'delayed',
  )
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

/** Returns the prioritised jobs among the oldest waiting ones, in the order of their delivery. */
async function prioritizedJobs({ native, notes }: SharedQueue, data: boolean): Promise<JobStatus[]> {
  if (notes.get('flag', 'priorities') === undefined) return []
  const jobs = await firstOf(native.jobs({ state: ['waiting', 'retrying'], limit: SCANNED_MAX, data }))
  return jobs.filter((job) => stateOf(job) === 'prioritized').sort(byPriority)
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

/** Returns BullMQ's ids for a range of the jobs of one type. */
export async function listIds(queue: SharedQueue, type: string, range: Range): Promise<string[]> {
  return selectRange(type, await readIds(queue, type, range), range)
}

/** Reads enough ids to select the range from. */
async function readIds(queue: SharedQueue, type: string, range: Range): Promise<string[]> {
  const count = countToRead(type, range)
  if (type === 'delayed') return (await delayedJobs(queue, count)).map(({ id }) => id)
  const jobs =
    type === 'prioritized'
      ? await prioritizedJobs(queue, true)
      : await firstOf(
          isWaitingType(type) ? waitingJobs(queue, range.isAscending) : jobsOfType(queue, type),
          count,
        )
  return jobs.map((job) => remember(queue, job))
}

/** Returns a count for each of BullMQ's types. With `dueBefore`, a delayed job counts only if it is due before that time. */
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
    if (isWaitingType(type)) return Math.max(counts.waiting.count + due - prioritized, 0)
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

/** Returns BullMQ's id of a listed job, and remembers Sluice's id for the lookup that follows. */
function remember({ listed }: SharedQueue, job: JobStatus): string {
  const id = idOf(job.receiptId, job.data?.headers)
  if (id !== job.receiptId) listed.set(id, job.id)
  if (listed.size > REMEMBERED_MAX) listed.delete(listed.keys().next().value!)
  return id
}
