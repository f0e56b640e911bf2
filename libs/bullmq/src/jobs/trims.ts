import type { JobStatus } from '@sluice/client'
import { type FinalState, type Keep, keepsNothing, nameOf, type Trim } from '../keep.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { firstOf } from '../range.js'
import { completedJobs } from './lists.js'
import { isCleaned, ruleOf, timeOf } from './lookup.js'
import { hideBefore, hideCompleted, removeJob } from './removal.js'

/** The failed jobs that one trim discards. */
const DISCARDED_MAX = 10_000
/** The latest finished jobs, whose workers may not have trimmed yet. */
const RECENT_COUNT = 100

/** Stores a worker's rule before the worker finishes a job under it, so that every process can tell which jobs are removed. */
export async function recordRule(queue: SharedQueue, state: FinalState, keep: Keep): Promise<void> {
  const { notes } = queue
  const recorded = (): Keep => notes.get('keep', state) ?? {}
  if (nameOf(recorded()) === nameOf(keep)) return
  await queue.trimming.run(async () => {
    if (nameOf(recorded()) === nameOf(keep)) return
    if (state === 'completed' && keepsNothing(keep)) await queue.raise('removeOnComplete')
    // The jobs that the previous rule has removed must not reappear.
    if (state === 'completed' && keepsNothing(recorded())) await hideCompleted(queue)
    await notes.set('keep', state, keep)
    await notes.refresh()
  })
}

export function trimSoon({ trims }: SharedQueue, trim: Trim): void {
  const { count, age } = trim.keep
  // With a count of 0, a job removes only itself.
  if (count !== 0 && (count ?? age) !== undefined) trims.set(`${trim.state}/${nameOf(trim.keep)}`, trim)
}

/** Runs once a second, and before this process counts or lists jobs. */
export function applyTrims(queue: SharedQueue): Promise<void> {
  return queue.trimming.run(async () => {
    const trims = [...queue.trims.values()]
    queue.trims.clear()
    for (const trim of trims) await apply(queue, trim)
  })
}

/** Applies the rules of the latest finished jobs, also for workers in other processes. Refresh the notes first. */
export async function trimRecent(queue: SharedQueue, state: FinalState): Promise<void> {
  const recent = await firstOf(
    queue.native.jobs({ state, order: 'finished', data: true, limit: RECENT_COUNT }),
  )
  for (const job of recent.reverse())
    trimSoon(queue, { state, keep: ruleOf(queue.notes, job, state), jobId: job.id })
  await applyTrims(queue)
}

/** Removes what Redis would have removed when the trim's job finished. Jobs that have finished since then do not count. */
async function apply(queue: SharedQueue, { state, keep, jobId }: Trim): Promise<void> {
  const [{ state: current, finishedAt }] = await Promise.all([
    queue.job(jobId).status(),
    queue.notes.refresh(),
  ])
  if (current !== state || finishedAt === undefined) return
  await (state === 'failed' ? trimFailed : trimCompleted)(queue, keep, finishedAt)
}

async function trimFailed(queue: SharedQueue, keep: Keep, time: number): Promise<void> {
  const { native } = queue
  if (keep.age !== undefined) {
    const olderThanMs = Math.ceil(keep.age * 1000) + Math.max(Date.now() - time, 0)
    await native.discardJobs({ all: true, olderThanMs })
  }
  if (!hasCount(keep)) return
  const jobs = await firstOf(
    upTo(time, native.jobs({ state: 'failed', order: 'finished' })),
    keep.count + DISCARDED_MAX,
  )
  await Promise.all(jobs.slice(keep.count).map((job) => removeJob(queue, job)))
}

async function trimCompleted(queue: SharedQueue, keep: Keep, time: number): Promise<void> {
  let before = keep.age === undefined ? 0 : time - keep.age * 1000
  if (hasCount(keep)) {
    const last = (await firstOf(upTo(time, visibleJobs(queue)), keep.count))[keep.count - 1]
    if (last !== undefined) before = Math.max(before, timeOf(last))
  }
  await hideBefore(queue, before)
}

/** Reads the jobs' data only if their options may hide some. */
async function* visibleJobs(queue: SharedQueue): AsyncGenerator<JobStatus> {
  const { native, notes } = queue
  if (notes.get('flag', 'removeOnComplete') !== undefined) yield* completedJobs(queue)
  else
    for await (const job of native.jobs({ state: 'completed', order: 'finished' })) {
      if (isCleaned(notes, job)) return
      if (notes.get('removed', job.receiptId) !== true) yield job
    }
}

async function* upTo(time: number, jobs: AsyncIterable<JobStatus>): AsyncGenerator<JobStatus> {
  for await (const job of jobs) if (timeOf(job) <= time) yield job
}

function hasCount(keep: Keep): keep is Keep & { readonly count: number } {
  return keep.count !== undefined && keep.count > 0 && keep.count < Number.MAX_SAFE_INTEGER
}
