import type { JobState } from '@sluice/client'
import { type Effect, firstAt, isUnfinished, reaches, type Track } from '../history.js'
import type { QueueRun } from '../run.js'
import { jobFinding } from './job-finding.js'
import { isPastRetention } from './retention.js'

/** A job can expire this long before its deadline. */
export const EARLY_EXPIRY_MS = 200

/** Every change of a job's state needs a cause: an attempt, a command that names the job, or a time that has passed. */
export function checkTransition(run: QueueRun, track: Track, state: JobState): void {
  const { job, attempts, state: before } = track
  const isCommanded = (effect: Effect): boolean => firstAt(run.calls, effect, track) < Infinity
  const fail = (check: string, effect?: Effect): never => {
    const change = `it was ${before}, and is ${state} after ${attempts.length} attempts`
    const rejected = run.calls.find(
      (call) => call.effect === effect && call.outcome === 'no' && reaches(call, track),
    )
    throw rejected === undefined
      ? jobFinding(check, track, change)
      : jobFinding('false-rejection', track, `${change}, although "${rejected.text}" had the outcome "no"`)
  }
  if (state === before && attempts.length === 0) return

  const wasOpen = isUnfinished(before) || (before === 'failed' && isCommanded('retry'))
  if (!wasOpen && (attempts.length > 0 || state !== 'unknown'))
    fail(before === 'failed' ? 'isolation' : 'job-rerun', before === 'failed' ? 'retry' : undefined)
  const isPublished = before !== 'delayed' || job.dueAt! <= Date.now() || track.promotedAt < Infinity
  const mayBe = {
    completed: before === 'completed' || attempts.some(({ succeeds }) => succeeds),
    cancelled:
      before === 'cancelled' ||
      before === 'cancelling' ||
      (wasOpen && (isCommanded('cancel') || firstBeforeGroup(run, 'cancel', track) < Infinity)),
    failed: before === 'failed' || (wasOpen && mayHaveFailed(run, track)),
  }
  if (state === 'completed' || state === 'failed') {
    if (!mayBe[state]) fail('job-state')
  } else if (state === 'cancelled' || state === 'cancelling') {
    if (!mayBe.cancelled) fail('isolation', 'cancel')
  } else if (state === 'unknown') {
    if (mayBe.failed && isCommanded('discard')) return
    const ends = (['completed', 'cancelled', 'failed'] as const).filter((end) => mayBe[end])
    if (ends.some((end) => isPastRetention(run, track, end))) return
    fail(ends.length === 0 ? 'job-lost' : 'job-forgotten', mayBe.failed ? 'discard' : undefined)
  } else if (state === 'delayed') fail('job-state')
  else if (!isPublished) fail('isolation', 'promote')
}

/** A crash can use up an attempt that no handler sees. */
function mayHaveFailed(run: QueueRun, { job, attempts, state }: Track): boolean {
  return (
    attempts.some(({ succeeds }) => !succeeds) ||
    (job.deadline ?? Infinity) - EARLY_EXPIRY_MS <= Date.now() ||
    run.crashedAt < Infinity ||
    state === 'active'
  )
}

/**
 * Like `firstAt`, for the calls before the job's group was created. A topic's only group removes or moves a delayed message
 * itself, which also affects a later group.
 */
export function firstBeforeGroup({ calls, newTopics }: QueueRun, effect: Effect, track: Track): number {
  const { job, service } = track
  if (!newTopics.has(job.topic)) return Infinity
  const creations = calls.filter(
    (call) =>
      call.effect === 'create' &&
      call.outcome === 'confirmed' &&
      call.service === service &&
      call.topics.includes(job.topic),
  )
  const createdAt = Math.min(...creations.map(({ endedAt }) => endedAt))
  const early = calls.filter(({ startedAt }) => startedAt <= createdAt)
  const forAllGroups = early.map((call) => ({ ...call, isForAllGroups: true }))
  return firstAt(forAllGroups, effect, track)
}
