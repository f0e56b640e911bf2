import type { JobStatus } from '@sluice/client'
import type { JobState } from 'bullmq'
import { envelopeOf } from './envelope.js'

/** Returns BullMQ's state for a job. The broker keeps a job `retrying` after its backoff, when BullMQ calls it waiting. */
export function stateOf({ state, priority = 0, retryAt = 0 }: JobStatus): JobState | 'unknown' {
  if (state === 'retrying' && retryAt > Date.now()) return 'delayed'
  if (state === 'waiting' || state === 'retrying') return priority === 0 ? 'waiting' : 'prioritized'
  if (state === 'cancelling') return 'active'
  return state === 'cancelled' ? 'unknown' : state
}

export function isFinished({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'completed' || state === 'failed'
}

/** Returns whether the job no longer exists for BullMQ. */
export function isGone({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'unknown' || state === 'cancelled'
}

/** Returns the time from which a job's age counts: when it finished, or else when it was added. */
export function timeOf(job: JobStatus): number {
  return job.finishedAt ?? envelopeOf(job.data?.headers).timestamp ?? job.publishedAt ?? 0
}

/** Sorts jobs that have a priority, with the most urgent first. */
export function byPriority(a: JobStatus, b: JobStatus): number {
  return b.priority! - a.priority!
}
