import type { JobStatus } from '@sluice/client'
import type { JobState } from 'bullmq'
import type { Notes } from '../queue/notes.js'
import { envelopeOf } from './envelope.js'
import { isFinalState } from './keep.js'

/**
 * Returns BullMQ's state for a job. The broker keeps a job `retrying` after its backoff, when BullMQ calls it waiting. A
 * backoff of over a day ends at the time in its note.
 */
export function stateOf(
  notes: Notes,
  { state, receiptId, priority = 0, retryAt = 0 }: JobStatus,
): JobState | 'unknown' {
  const isUnstarted = state === 'waiting' || state === 'retrying'
  if (isUnstarted && Math.max(retryAt, notes.get('dueAt', receiptId) ?? 0) > Date.now()) return 'delayed'
  if (isUnstarted) return priority === 0 ? 'waiting' : 'prioritized'
  if (state === 'cancelling') return 'active'
  return state === 'cancelled' ? 'unknown' : state
}

/** Returns the state that one of BullMQ's types stands for. The types `wait` and `waiting` are the same state. */
export function stateOfType(type: string): string {
  return type === 'wait' ? 'waiting' : type
}

export function isFinished({ state }: Pick<JobStatus, 'state'>): boolean {
  return isFinalState(state)
}

/** Returns whether the job no longer exists for BullMQ. */
export function isGone({ state }: Pick<JobStatus, 'state'>): boolean {
  return state === 'unknown' || state === 'cancelled'
}

/** Returns the time from which a job's age counts: when it finished, or else when it was added. */
export function timeOf(job: JobStatus): number {
  return job.finishedAt ?? envelopeOf(job.data?.headers).timestamp ?? job.publishedAt ?? 0
}

/** Yields the jobs that finished, or if unfinished were added, at `time` or earlier. */
export async function* jobsUpTo(
  time: number,
  jobs: AsyncIterable<JobStatus> | Iterable<JobStatus>,
): AsyncGenerator<JobStatus> {
  for await (const job of jobs) if (timeOf(job) <= time) yield job
}
