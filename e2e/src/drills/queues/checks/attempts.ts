import type { Track } from '../history.js'
import type { QueueRun } from '../run.js'
import { jobFinding } from './job-finding.js'
import { pausedSince } from './pauses.js'

/** The time in which a delivery reaches its handler. */
export const DELIVERY_MS = 300

/** A job starts only between its due time and its deadline, in a queue that is not paused, and with its own id. */
export function checkAttempts(run: QueueRun, track: Track): void {
  const { job, service, promotedAt, retriedAt } = track
  for (const { at, receiptId } of track.attempts) {
    if (receiptId !== job.receipt!.id)
      throw jobFinding(
        'id-wrong',
        track,
        `its id is ${job.receipt!.id}, but its handler received ${receiptId}`,
      )
    if (at < Math.min(job.dueAt ?? 0, promotedAt))
      throw jobFinding('early-start', track, `it started ${job.dueAt! - at} ms before it was due`)
    if (at > (job.deadline ?? Infinity) + DELIVERY_MS && at < retriedAt)
      throw jobFinding('late-start', track, `it started ${at - job.deadline!} ms after its deadline`)
    const pausedAt = pausedSince(run.calls, service, job.topic, at)
    // After a crash, a retried request receives what was delivered before the pause.
    if (at > pausedAt + DELIVERY_MS && (pausedAt === -Infinity || at < run.crashedAt))
      throw jobFinding('paused-start', track, 'it started in a paused queue')
  }
}
