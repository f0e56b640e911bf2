import { type JobStatus, SluiceError } from '@sluice/client'
import { unsupported } from '../errors.js'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { type CleanRequest, planClean } from '../rules/cleaning.js'
import { idOf } from '../rules/ids.js'
import { isGone, timeOf } from '../rules/states.js'
import { hideBefore, hideCompleted } from './hiding.js'
import { completedJobs, dueRetries, jobsOfType } from './lists.js'
import { isInterrupted } from './lookup.js'

/** Discards a failed job, hides a completed job, and cancels any other job. Returns false if a worker has the job. */
export async function removeJob(queue: SharedQueue, job: JobStatus): Promise<boolean> {
  const { id, receiptId, state } = job
  if (state === 'active' || state === 'cancelling' || isInterrupted(queue.notes, job)) return false
  if (state === 'failed') return isGone(await queue.job(id).discard())
  if (state !== 'completed') return isGone(await queue.job(id).cancel())
  await queue.notes.set('removed', receiptId, true)
  return true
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
  await Promise.all(retries.map((job) => removeJob(queue, job)))
}

/** Removes the jobs that `planClean()` selects, and returns their ids. */
export async function clean(queue: SharedQueue, request: CleanRequest): Promise<string[]> {
  const { type } = request
  if (type === 'active') throw unsupported('clean() for active jobs', 'Use sluice.queue(topic).cancelJobs().')
  const jobs = type === 'completed' ? completedJobs(queue, Infinity) : jobsOfType(queue, type)
  const { selected, hiddenBefore } = await planClean(jobs, request)
  if (hiddenBefore !== undefined) await hideBefore(queue, hiddenBefore)
  const removed = await Promise.all(
    selected.map(async (job) => timeOf(job) < (hiddenBefore ?? 0) || removeJob(queue, job)),
  )
  return selected
    .filter((_, index) => removed[index] === true)
    .map((job) => idOf(job.receiptId, job.data?.headers))
}

/** Empties the queue. Its topics remain, because deleting them would stop the workers. */
export async function obliterate(queue: SharedQueue, force: boolean): Promise<void> {
  const { native, notes, sluice, topic } = queue
  if (!force && (await native.countJobs()).active.count > 0)
    throw new Error('Cannot obliterate queue with active jobs')
  await Promise.all((await sluice.schedules(topic)).map(({ id }) => sluice.unschedule(topic, id)))
  await native.cancelJobs({ all: true, forAllGroups: false })
  const { skipped } = await native.discardJobs({ all: true })
  if (skipped > 0) {
    const text = `obliterate() could not remove ${skipped} failed jobs of ${topic} yet. Call it again.`
    throw new SluiceError('OVERLOADED', text, { retriable: true, outcome: 'unknown' })
  }
  await hideCompleted(queue)
  await notes.delete('time', 'limitedUntil')
}
