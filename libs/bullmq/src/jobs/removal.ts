import { type JobStatus, type ScheduleInfo, SluiceError } from '@sluice/client'
import { ignoring } from '../errors.js'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf } from '../rules/ids.js'
import { isFinished, isGone, stateOf } from '../rules/states.js'
import { dueRetries } from './lists.js'
import { isInterrupted } from './lookup.js'
import { isLatestJob, listSchedulers } from './schedulers.js'

/** Selects the jobs that schedulers have created. */
const TICKS = { 'schedule-id': { prefix: '' } }
const OTHER_THAN_TICKS = { 'schedule-id': { not: { prefix: '' } } }

/**
 * Removes a finished job, or cancels an unfinished one, and retries if the job's state has changed meanwhile.
 * Returns whether the job is gone. A job that is active, or would still be on Redis, is not removed.
 * @param isSelected tells whether the job is still to be removed in its new state
 */
export async function removeJob(
  queue: SharedQueue,
  job: JobStatus,
  isSelected: (job: JobStatus) => boolean = () => true,
): Promise<boolean> {
  const after = await tryRemove(queue, job)
  if (after === undefined || isGone(after)) return true
  const hasChanged = after.state !== job.state || after.retryAt !== job.retryAt
  return hasChanged && isSelected(after) && removeJob(queue, after, isSelected)
}

/**
 * Removes a job that a list has selected by its state, and returns whether it did so. It spares a job that has finished,
 * been retried or become due since, because the selection no longer applies to it.
 */
async function removeListed(queue: SharedQueue, job: JobStatus): Promise<boolean> {
  const after = await tryRemove(queue, job)
  return after !== undefined && isGone(after)
}

/** Like `removeListed`, and returns BullMQ's ids of the removed jobs. */
export async function removeJobs(queue: SharedQueue, jobs: readonly JobStatus[]): Promise<string[]> {
  const removed = await Promise.all(jobs.map((job) => removeListed(queue, job)))
  return jobs.filter((_, index) => removed[index]).map((job) => idOf(job.receiptId, job.data?.headers))
}

/**
 * Omits the unfinished jobs that Redis spares in a `clean()` up to `time`: a job whose latest attempt began later, and
 * a scheduler's latest job if it has never started.
 * @param jobs with their data
 */
export async function* cleanable(
  queue: SharedQueue,
  jobs: AsyncIterable<JobStatus> | Iterable<JobStatus>,
  time: number,
): AsyncGenerator<JobStatus> {
  let schedulers: readonly ScheduleInfo[] | undefined
  for await (const job of jobs) {
    const startedAt = job.startedAt ?? queue.notes.get('history', job.receiptId)?.processedOn ?? -Infinity
    if (startedAt > time && stateOf(queue.notes, job) !== 'prioritized') continue
    const schedulerId = job.state === 'waiting' ? job.data?.headers['schedule-id'] : undefined
    if (schedulerId !== undefined) schedulers ??= await listSchedulers(queue)
    const scheduler = schedulers?.find(({ id }) => id === schedulerId)
    const hasRun = queue.notes.get('history', job.receiptId) !== undefined
    if (scheduler === undefined || hasRun || !isLatestJob(scheduler, job)) yield job
  }
}

/** Removes the waiting jobs, and with `includesDelayed` also the delayed jobs. As on Redis, each scheduler keeps its job. */
export async function drain(queue: SharedQueue, includesDelayed: boolean): Promise<void> {
  const { native, notes } = queue
  const mayHaveInterrupted = notes
    .names('history')
    .some((id) => notes.get('history', id)!.endedInStall === true)
  const delayedStates = mayHaveInterrupted ? (['delayed'] as const) : (['delayed', 'retrying'] as const)
  // A worker that stops can release a job between the days of a long backoff, which makes it waiting for the broker.
  const isListed = !includesDelayed && (await hasPostponedWaiting(queue))
  if (!isListed)
    await native.cancelJobs({
      filter: { headers: OTHER_THAN_TICKS },
      states: ['waiting', ...(includesDelayed ? delayedStates : [])],
    })
  const retries = await (includesDelayed
    ? firstOf(native.jobs({ state: 'retrying' }))
    : dueRetries(queue, Infinity))
  const left = native.jobs({ state: 'waiting', ...(!isListed && { filter: { headers: TICKS } }), data: true })
  const jobs = [...retries, ...(await firstOf(cleanable(queue, left, Infinity)))].filter(
    (job) => includesDelayed || stateOf(notes, job) !== 'delayed',
  )
  await Promise.all(
    jobs.map((job) => removeJob(queue, job, (changed) => includesDelayed && !isFinished(changed))),
  )
}

async function hasPostponedWaiting({ notes, statuses }: SharedQueue): Promise<boolean> {
  const postponed = notes.names('dueAt').filter((id) => notes.get('dueAt', id)! > Date.now())
  return (await Promise.all(postponed.map((id) => statuses.read(id)))).some(
    ({ state }) => state === 'waiting',
  )
}

/** Empties the queue. Its topics remain, because deleting them would stop the workers. */
export async function obliterate(queue: SharedQueue, force: boolean): Promise<void> {
  const { native, notes, sluice, topic } = queue
  if (!force && (await native.countJobs()).active.count > 0)
    throw new Error('Cannot obliterate queue with active jobs')
  // Discarding failed jobs needs the scope `admin`, so it comes first, and only if there are any.
  const discardFailed = async (): Promise<number> => {
    const [failed] = await firstOf(native.jobs({ state: 'failed', limit: 1 }))
    return failed === undefined ? 0 : (await native.discardJobs({ all: true })).skipped
  }
  await discardFailed().catch((cause: unknown) => {
    ignoring('FORBIDDEN')(cause)
    const text = `obliterate() has paused queue ${topic}, but cannot remove its failed jobs: ${(cause as Error).message}. Call resume().`
    throw new SluiceError('FORBIDDEN', text, { retriable: false, outcome: 'no', cause })
  })
  await Promise.all((await sluice.schedules(topic)).map(({ id }) => sluice.unschedule(topic, id)))
  await native.cancelJobs({ all: true })
  await queue.store.endCancelling()
  const skipped = await discardFailed()
  if (skipped > 0) {
    const text = `obliterate() could not remove ${skipped} failed jobs of ${topic} yet. Call it again.`
    throw new SluiceError('OVERLOADED', text, { retriable: true, outcome: 'unknown' })
  }
  await queue.store.removeAllCompleted()
  await notes.delete('time', 'limitedUntil')
}

/** Returns the job's status after an attempt to remove it in its present state, or `undefined` if it had already gone. */
async function tryRemove(queue: SharedQueue, job: JobStatus): Promise<JobStatus | undefined> {
  if (job.state === 'active' || job.state === 'cancelling' || isInterrupted(queue.notes, job)) return job
  return queue.store.remove(job).catch(ignoring('JOB_UNKNOWN'))
}
