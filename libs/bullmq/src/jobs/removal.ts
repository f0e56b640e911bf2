import { type JobStatus, SluiceError } from '@sluice/client'
import { ignoring } from '../errors.js'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { idOf } from '../rules/ids.js'
import { isGone } from '../rules/states.js'
import { dueRetries } from './lists.js'
import { isInterrupted } from './lookup.js'

/**
 * Removes a finished job, or cancels an unfinished one, and retries if the job's state has changed meanwhile.
 * Returns whether the job is gone. A job that is active, or would still be on Redis, is not removed.
 */
export async function removeJob(queue: SharedQueue, job: JobStatus): Promise<boolean> {
  const { state } = job
  if (state === 'active' || state === 'cancelling' || isInterrupted(queue.notes, job)) return false
  const after = await queue.store.remove(job).catch(ignoring('JOB_UNKNOWN'))
  return after === undefined || isGone(after) || (after.state !== state && removeJob(queue, after))
}

/** Removes the jobs, and returns BullMQ's ids of those that are gone. */
export async function removeJobs(queue: SharedQueue, jobs: readonly JobStatus[]): Promise<string[]> {
  const removed = await Promise.all(jobs.map((job) => removeJob(queue, job)))
  return jobs.filter((_, index) => removed[index]).map((job) => idOf(job.receiptId, job.data?.headers))
}

/** Removes the waiting jobs, and with `includesDelayed` also the delayed jobs. */
export async function drain(queue: SharedQueue, includesDelayed: boolean): Promise<void> {
  const { native, notes } = queue
  const cancel = (...states: ('waiting' | 'delayed' | 'retrying')[]): Promise<unknown> =>
    native.cancelJobs({ all: true, forAllGroups: false, states })
  const mayHaveInterrupted = notes
    .names('history')
    .some((id) => notes.get('history', id)!.endedInStall === true)
  if (includesDelayed && !mayHaveInterrupted) {
    await cancel('waiting', 'delayed', 'retrying')
    return
  }
  await (includesDelayed ? cancel('waiting', 'delayed') : cancel('waiting'))
  const retries = await (includesDelayed
    ? firstOf(native.jobs({ state: 'retrying' }))
    : dueRetries(queue, Infinity))
  await removeJobs(queue, retries)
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
  await native.cancelJobs({ all: true, forAllGroups: false })
  await queue.store.endCancelling?.()
  const skipped = await discardFailed()
  if (skipped > 0) {
    const text = `obliterate() could not remove ${skipped} failed jobs of ${topic} yet. Call it again.`
    throw new SluiceError('OVERLOADED', text, { retriable: true, outcome: 'unknown' })
  }
  await queue.store.removeAllCompleted()
  await notes.delete('time', 'limitedUntil')
}
