import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { type FinalState, type Keep, keepsNothing, ruleNameOf, type Trim } from '../rules/keep.js'
import { completedCutoffOf, discardAgeMsOf, failedBeyondCount, needsTrim } from '../rules/trimming.js'
import { hideBefore, hideCompleted, isCleaned, ruleOf } from './hiding.js'
import { completedJobs } from './lists.js'
import { removeJob } from './removal.js'

/** How many of the latest finished jobs `trimRecent()` reads. Their workers may not have trimmed yet. */
const RECENT_COUNT = 100

/** Stores a worker's rule before the worker finishes a job under it, so that every process can tell which jobs are removed. */
export async function recordRule(queue: SharedQueue, state: FinalState, keep: Keep): Promise<void> {
  const { notes } = queue
  const recorded = (): Keep => notes.get('keep', state) ?? {}
  if (ruleNameOf(recorded()) === ruleNameOf(keep)) return
  await queue.trimming.run(async () => {
    if (ruleNameOf(recorded()) === ruleNameOf(keep)) return
    if (state === 'completed' && keepsNothing(keep)) await queue.raise('removeOnComplete')
    // The jobs that the previous rule has removed must not reappear.
    if (state === 'completed' && keepsNothing(recorded())) await hideCompleted(queue)
    await notes.set('keep', state, keep)
    await notes.refresh()
  })
}

/** Schedules a trim, which replaces any pending trim for the same state and rule. */
export function trimSoon({ trims }: SharedQueue, trim: Trim): void {
  if (needsTrim(trim.keep)) trims.set(`${trim.state}/${ruleNameOf(trim.keep)}`, trim)
}

/** Applies the pending trims. It runs once a second, and before this process counts or lists jobs. */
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
  if (state === 'failed') await trimFailed(queue, keep, finishedAt).catch(queue.setup.keepFailedJobs)
  else await trimCompleted(queue, keep, finishedAt)
}

async function trimFailed(queue: SharedQueue, keep: Keep, time: number): Promise<void> {
  const { native } = queue
  const olderThanMs = discardAgeMsOf(keep, { time, now: Date.now() })
  if (olderThanMs !== undefined) await native.discardJobs({ all: true, olderThanMs })
  const jobs = await failedBeyondCount(native.jobs({ state: 'failed', order: 'finished' }), keep, time)
  await Promise.all(jobs.map((job) => removeJob(queue, job)))
}

async function trimCompleted(queue: SharedQueue, keep: Keep, time: number): Promise<void> {
  await hideBefore(queue, await completedCutoffOf(visibleJobs(queue), keep, time))
}

/** Lists the visible completed jobs, with the latest first. It reads their data only if a rule may hide some of them. */
async function* visibleJobs(queue: SharedQueue): AsyncGenerator<JobStatus> {
  const { native, notes } = queue
  if (notes.get('flag', 'removeOnComplete') !== undefined) yield* completedJobs(queue)
  else
    for await (const job of native.jobs({ state: 'completed', order: 'finished' })) {
      if (isCleaned(notes, job)) return
      if (notes.get('removed', job.receiptId) !== true) yield job
    }
}
