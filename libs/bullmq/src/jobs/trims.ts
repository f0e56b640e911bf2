import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { Notes } from '../queue/notes.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { envelopeOf } from '../rules/envelope.js'
import {
  type FinalState,
  hasCount,
  type Keep,
  KEEP_OPTIONS,
  keepOf,
  needsTrim,
  ruleNameOf,
  type Trim,
  type WorkersRule,
} from '../rules/keep.js'

/** How many of the latest finished jobs `trimRecent()` reads. Their workers may not have trimmed yet. */
const RECENT_COUNT = 100

/** Returns the job's own `removeOnComplete` or `removeOnFail`, or else the workers' if it finished after their `sparedTo`. */
export function ruleOf(notes: Notes, job: JobStatus, state: FinalState): Keep {
  const shared: WorkersRule | undefined = notes.get('keep', state)
  const isSpared = (job.finishedAt ?? Infinity) <= (shared?.sparedTo ?? -Infinity)
  return keepOf(envelopeOf(job.data?.headers).opts[KEEP_OPTIONS[state]] ?? (isSpared ? undefined : shared))
}

/** Stores a worker's rule before the worker finishes a job under it, so that every process can tell which jobs are removed. */
export async function recordRule(queue: SharedQueue, state: FinalState, keep: Keep): Promise<void> {
  const { notes } = queue
  const recorded = (): Keep => keepOf(notes.get('keep', state))
  if (ruleNameOf(recorded()) === ruleNameOf(keep)) return
  await queue.trimming.run(async () => {
    if (ruleNameOf(recorded()) === ruleNameOf(keep)) return
    if (state === 'completed') await queue.store.beforeRule(recorded())
    const [latest] =
      keep.count === 0 ? await firstOf(queue.native.jobs({ state, order: 'finished', limit: 1 })) : []
    await notes.set('keep', state, { ...keep, sparedTo: latest?.finishedAt })
    await notes.refresh()
  })
}

/** Schedules a trim, which replaces any pending trim for the same state and rule. */
export function trimSoon({ trims }: SharedQueue, trim: Trim): void {
  if (needsTrim(trim.keep)) trims.set(`${trim.state}/${ruleNameOf(trim.keep)}`, trim)
}

/**
 * Applies the pending trims. It runs once a second in a worker, and before operations that must not see trimmed jobs,
 * such as counts and lists.
 */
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
  for (const job of recent.reverse()) {
    const { id: jobId, finishedAt } = job
    if (finishedAt !== undefined)
      trimSoon(queue, { state, keep: ruleOf(queue.notes, job, state), jobId, finishedAt })
  }
  await applyTrims(queue)
}

/** Returns whether the rule of the latest failed job removes an earlier one. Refresh the notes first. */
export async function isTrimmed(
  { native, notes }: SharedQueue,
  { id, finishedAt = Infinity }: JobStatus,
): Promise<boolean> {
  const query = { state: 'failed', order: 'finished' } as const
  const [latest] = await firstOf(native.jobs({ ...query, data: true, limit: 1 }))
  const keep = latest === undefined ? {} : ruleOf(notes, latest, 'failed')
  if (!needsTrim(keep) || finishedAt === Infinity) return false
  if (finishedAt <= (latest!.finishedAt ?? 0) - (keep.age ?? Infinity) * 1000) return true
  if (!hasCount(keep)) return false
  for await (const job of native.jobs({ ...query, limit: Math.ceil(keep.count) }))
    if (job.id === id) return false
  return true
}

/** Removes what Redis would have removed when the trim's job finished. Jobs that have finished since then do not count. */
async function apply(queue: SharedQueue, { state, keep, jobId, finishedAt }: Trim): Promise<void> {
  const [job] = await Promise.all([queue.job(jobId).status(), queue.notes.refresh()])
  const trimming = queue.store.trim(
    state,
    keep,
    (job.state === state ? job.finishedAt : undefined) ?? finishedAt,
  )
  await (state === 'failed' ? trimming.catch(queue.setup.keepFailedJobs) : trimming)
}
