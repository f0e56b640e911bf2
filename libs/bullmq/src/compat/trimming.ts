// A trim removes what Redis would have removed at `time`, when the trim's job finished. Jobs that finished later do not count.
import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import { hasCount, type Keep } from '../rules/keep.js'
import { jobsUpTo, timeOf } from '../rules/states.js'

/** Finished jobs of one state, with the latest first. */
type Jobs = AsyncIterable<JobStatus> | Iterable<JobStatus>

/** The most failed jobs that one trim discards for its `count`. */
const DISCARDED_MAX = 10_000

/**
 * Returns how old a failed job must be at `now` to have exceeded the rule's `age` at `time`, or undefined if the rule
 * has no `age`.
 */
export function discardAgeMsOf(
  { age }: Keep,
  { time, now }: { time: number; now: number },
): number | undefined {
  return age === undefined ? undefined : Math.ceil(age * 1000) + Math.max(now - time, 0)
}

/** Returns up to `DISCARDED_MAX` failed jobs beyond the rule's `count`. Without a count, it reads no job. */
export async function failedBeyondCount(jobs: Jobs, keep: Keep, time: number): Promise<JobStatus[]> {
  if (!hasCount(keep)) return []
  return (await firstOf(jobsUpTo(time, jobs), keep.count + DISCARDED_MAX)).slice(keep.count)
}

/** Returns the time before which the rule hides completed jobs, or 0 for none. Without a count, it reads no job. */
export async function completedCutoffOf(jobs: Jobs, keep: Keep, time: number): Promise<number> {
  const byAge = keep.age === undefined ? 0 : time - keep.age * 1000
  if (!hasCount(keep)) return byAge
  const lastKept = (await firstOf(jobsUpTo(time, jobs), keep.count))[keep.count - 1]
  return lastKept === undefined ? byAge : Math.max(byAge, timeOf(lastKept))
}
