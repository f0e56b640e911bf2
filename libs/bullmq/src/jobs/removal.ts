import { type JobStatus, SluiceError } from '@sluice/client'
import { unsupported } from '../errors.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { firstOf } from '../range.js'
import { idOf } from './envelope.js'
import { byPriority, completedJobs, dueRetries, jobsOfType } from './lists.js'
import { isGone, isInterrupted, timeOf } from './lookup.js'

/** Returns false if a worker has the job. */
export async function removeJob(queue: SharedQueue, job: JobStatus): Promise<boolean> {
  const { id, receiptId, state } = job
  if (state === 'active' || state === 'cancelling' || isInterrupted(queue.notes, job)) return false
  if (state === 'failed') return isGone(await queue.job(id).discard())
  if (state !== 'completed') return isGone(await queue.job(id).cancel())
  await queue.notes.set('removed', receiptId, true)
  return true
}

/** Removes the waiting jobs, and perhaps the delayed ones. */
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

/** Removes up to `limit` jobs from `time` or earlier, the oldest or most urgent first, and returns their ids. */
export async function clean(
  queue: SharedQueue,
  type: string,
  time: number,
  limit: number,
): Promise<string[]> {
  if (type === 'active') throw unsupported('clean() for active jobs', 'Use sluice.queue(topic).cancelJobs().')
  const isLatestFirst = type === 'completed' || type === 'failed'
  let old: JobStatus[] = []
  for await (const job of type === 'completed' ? completedJobs(queue, Infinity) : jobsOfType(queue, type)) {
    if (timeOf(job) <= time) old.push(job)
    if (type === 'prioritized') {
      if (old.length > 2 * limit) old = old.sort(byPriority).slice(0, limit)
    } else if (!isLatestFirst && old.length >= limit) break
    else if (old.length > 2 * limit) old = old.slice(-limit - 1)
  }
  if (isLatestFirst) old.reverse()
  else if (type === 'prioritized') old.sort(byPriority)
  const [selected, firstKept] = [old.slice(0, limit), old[limit]]
  let hiddenBefore = 0
  if (type === 'completed' && selected.length > 0) {
    hiddenBefore = firstKept === undefined ? timeOf(selected.at(-1)!) + 1 : timeOf(firstKept)
    await hideBefore(queue, hiddenBefore)
  }
  const removed = await Promise.all(
    selected.map(async (job) => timeOf(job) < hiddenBefore || removeJob(queue, job)),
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

/** Hides every job that has completed so far. */
export async function hideCompleted(queue: SharedQueue): Promise<void> {
  const [latest] = await firstOf(queue.native.jobs({ state: 'completed', order: 'finished', limit: 1 }))
  if (latest !== undefined) await hideBefore(queue, timeOf(latest) + 1)
}

export async function hideBefore({ notes }: SharedQueue, time: number): Promise<void> {
  await notes.refresh()
  if (time > (notes.get('time', 'cleanedBefore') ?? 0)) await notes.set('time', 'cleanedBefore', time)
}
