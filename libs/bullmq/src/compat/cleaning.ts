import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import type { CleanRequest } from '../queue/job-store.js'
import { jobsUpTo, timeOf } from '../rules/states.js'

export interface CleanPlan {
  /** The jobs to remove, with the oldest or most urgent first. */
  readonly selected: readonly JobStatus[]
  /**
   * The new value for the note `time/cleanedBefore`, which hides all jobs that completed before that time. It is
   * undefined unless completed jobs are selected.
   */
  readonly hiddenBefore: number | undefined
}

type Jobs = AsyncIterable<JobStatus> | Iterable<JobStatus>

/**
 * Decides what `clean()` removes. It keeps about twice `limit` jobs in memory.
 *
 * @param jobs the jobs of the type: finished ones with the latest first, and the others with the oldest first
 */
export async function planClean(jobs: Jobs, { type, time, limit }: CleanRequest): Promise<CleanPlan> {
  const old = jobsUpTo(time, jobs)
  if (type === 'prioritized') return { selected: await mostUrgent(old, limit), hiddenBefore: undefined }
  if (type !== 'completed' && type !== 'failed')
    return { selected: (await firstOf(old, limit)).slice(0, limit), hiddenBefore: undefined }
  const oldest = await lastOf(old, limit + 1)
  const selected = oldest.slice(0, limit)
  if (type === 'failed' || selected.length === 0) return { selected, hiddenBefore: undefined }
  // The first job that is kept may have completed in the same millisecond as a selected job, and must stay visible.
  const firstKept = oldest[limit]
  return {
    selected,
    hiddenBefore: firstKept === undefined ? timeOf(selected.at(-1)!) + 1 : timeOf(firstKept),
  }
}

/** Sorts jobs that have a priority, with the most urgent first. */
export function byPriority(a: JobStatus, b: JobStatus): number {
  return b.priority! - a.priority!
}

async function mostUrgent(jobs: Jobs, count: number): Promise<JobStatus[]> {
  let urgent: JobStatus[] = []
  for await (const job of jobs)
    if (urgent.push(job) > 2 * count) urgent = urgent.sort(byPriority).slice(0, count)
  return urgent.sort(byPriority).slice(0, count)
}

/** Returns the last `count` jobs, in reverse order. */
async function lastOf(jobs: Jobs, count: number): Promise<JobStatus[]> {
  let last: JobStatus[] = []
  for await (const job of jobs) if (last.push(job) > 2 * count) last = last.slice(-count)
  return last.reverse().slice(0, count)
}
