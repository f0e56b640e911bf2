import type { JobState, QueueOptions } from '@sluice/client'
import type { Track } from '../history.js'
import type { QueueRun } from '../run.js'

/** The default `resultRetentionMs`, which limits the record of a job that was cancelled while it was delayed. */
const RESULT_RETENTION_MS = 86_400_000
/** Passes in any jump in time, but not within an episode. */
export const DEFAULT_RETENTION_MS = 10 * 60_000

/** Returns whether a job in this state may have been kept for as long as its group has asked. */
export function isPastRetention(run: QueueRun, track: Track, state: JobState): boolean {
  if (track.isDeleted || exceedsDefault(run, track, state)) return true
  return track.unfinishedAt + keptMs(run, track, state) <= Date.now()
}

/** The cluster's default counts from a job's arrival, and applies until a group has a `retentionAckedMs`. */
function exceedsDefault(run: QueueRun, { job, service }: Track, state: JobState): boolean {
  return (
    run.enabled.has('defaultRetention') &&
    (state === 'completed' || state === 'cancelled') &&
    service.recentOptions.some(({ retentionAckedMs }) => retentionAckedMs === undefined) &&
    job.sentAt + DEFAULT_RETENTION_MS <= Date.now()
  )
}

/** A group without a `retentionAckedMs` of its own is subject to that of the other. */
function keptMs(run: QueueRun, { job, service }: Track, state: JobState): number {
  if (state === 'failed') return shortest(service.recentOptions, 'deadLetterRetentionMs')
  if (state !== 'completed' && state !== 'cancelled') return Infinity
  const hasAsked = service.recentOptions.every(({ retentionAckedMs }) => retentionAckedMs !== undefined)
  const asked = (hasAsked ? [service] : run.services).flatMap(({ recentOptions }) => recentOptions)
  const messageMs = shortest(asked, 'retentionAckedMs')
  return state === 'cancelled' && job.dueAt !== undefined
    ? Math.min(messageMs, RESULT_RETENTION_MS)
    : messageMs
}

function shortest(all: readonly QueueOptions[], name: 'retentionAckedMs' | 'deadLetterRetentionMs'): number {
  return Math.min(...all.map((options) => options[name] ?? Infinity))
}
