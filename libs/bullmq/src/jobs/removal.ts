import { type JobStatus, SluiceError } from '@sluice/client'
import { unsupported } from '../errors.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { firstOf } from '../range.js'
import type { Keep } from '../keep.js'
import { idOf } from './envelope.js'
import { completedJobs, jobsOfType } from './lists.js'
import { isGone, timeOf } from './lookup.js'

/** The maximum of the option `skip`. */
const SKIPPED_MAX = 10_000

/** Returns false if a worker has the job. */
export async function removeJob(queue: SharedQueue, { id, receiptId, state }: JobStatus): Promise<boolean> {
  if (state === 'active' || state === 'cancelling') return false
  if (state === 'failed') return isGone(await queue.job(id).discard())
  if (state !== 'completed') return isGone(await queue.job(id).cancel())
  await queue.notes.set('removed', receiptId, true)
  return true
}

/** Removes up to `limit` jobs from `time` or earlier, the oldest first, and returns their ids. */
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
    if (!isLatestFirst && old.length >= limit) break
    if (old.length > 2 * limit) old = old.slice(-limit - 1)
  }
  if (isLatestFirst) old.reverse()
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

export function trimSoon({ trims }: SharedQueue, state: 'completed' | 'failed', keep: Keep): void {
  if ((keep.count ?? keep.age) !== undefined) trims.set(state, keep)
}

/** Runs once a second, and before this process counts or lists jobs. */
export function applyTrims(queue: SharedQueue): Promise<void> {
  return queue.trimming.run(async () => {
    const trims = [...queue.trims]
    queue.trims.clear()
    for (const [state, keep] of trims) await trim(queue, state, keep)
  })
}

/** Applies the `count` and `age` of `removeOnComplete` or `removeOnFail`. */
async function trim(
  queue: SharedQueue,
  state: 'completed' | 'failed',
  { count = -1, age }: Keep,
): Promise<void> {
  const { native } = queue
  const finished = async (start: number, limit: number): Promise<JobStatus[]> => {
    const skip = Math.min(start, SKIPPED_MAX)
    return (
      await firstOf(native.jobs({ state, order: 'finished', skip, limit: start - skip + limit }))
    ).slice(start - skip)
  }
  const hasCount = count >= 0 && count < Number.MAX_SAFE_INTEGER
  if (state === 'failed') {
    if (age !== undefined) await native.discardJobs({ all: true, olderThanMs: Math.ceil(age * 1000) })
    if (hasCount) await Promise.all((await finished(count, SKIPPED_MAX)).map((job) => removeJob(queue, job)))
    return
  }
  const [last] = hasCount ? await finished(Math.max(count - 1, 0), 1) : []
  const byCount = last === undefined ? 0 : timeOf(last) + Number(count === 0)
  await hideBefore(queue, Math.max(byCount, age === undefined ? 0 : Date.now() - age * 1000))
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
  await trim(queue, 'completed', { count: 0 })
  await notes.delete('time', 'limitedUntil')
}

async function hideBefore({ notes }: SharedQueue, time: number): Promise<void> {
  await notes.refresh()
  if (time > (notes.get('time', 'cleanedBefore') ?? 0)) await notes.set('time', 'cleanedBefore', time)
}
