import type { JobStatus } from '@sluice/client'
import type { PlannedJob } from './status-plan.js'

/** One call of a handler. Times are monotonic milliseconds. */
export interface Run {
  readonly deliveryCount: number
  readonly startedAt: number
  endedAt: number
  /**
   * `stopped`: it obeyed a cancellation. `abandoned`: a shutdown nacked its message. `revoked`: a seek ended its lease.
   * In the last two cases the handler continues, but `endedAt` is the time from which that has no effect, unless a
   * cancellation reinstates the revoked lease.
   */
  ending?: 'returned' | 'threw' | 'unrecoverable' | 'stopped' | 'released' | 'abandoned' | 'revoked'
  /** When the handler itself ended, and whether it succeeded. */
  exit?: { readonly at: number; readonly hasSucceeded: boolean }
  /** What it returns, or the message of its error. No other run has the same. */
  readonly value: string
  /** Its last report. */
  progress?: number
}

export interface Reading extends Pick<JobStatus, 'state' | 'result' | 'progress'> {
  readonly source: 'status' | 'result' | 'list' | 'cancel'
  readonly attempts?: number | undefined
  readonly error?: string | undefined
  readonly askedAt: number
  readonly atMs: number
}

/** What happened to a job from its publication, retry, replay or takeover until the next of these. */
export interface Life {
  readonly runs: Run[]
  readonly readings: Reading[]
  /** The first request to cancel it, and the time until which a prefetched delivery may still start. */
  cancellation?: { readonly askedAt: number; readonly startsUntil: number } | undefined
  /** When a seek first passed it without replaying it. */
  passedAt?: number
}

export interface JobRecord extends PlannedJob {
  readonly id: string
  readonly offset: number
  readonly lives: Life[]
  /** The failed life that a seek has replayed. It is current again if a later seek passes the unfinished job. */
  failure?: Life | undefined
}

export function lifeOf({ lives }: JobRecord): Life {
  return lives.at(-1)!
}

export function beginLife(job: JobRecord, cancellation?: Life['cancellation']): void {
  job.lives.push({ runs: [], readings: [], cancellation })
}

export function resumeFailure({ lives, failure }: JobRecord): void {
  if (failure !== undefined) lives.push(...lives.splice(lives.indexOf(failure), 1))
}

export function runningOf(job: JobRecord): Run | undefined {
  return lifeOf(job).runs.find(({ ending }) => ending === undefined)
}

export function endRun(run: Run, ending: NonNullable<Run['ending']>, at: number): void {
  if (run.ending !== undefined) return
  run.ending = ending
  run.endedAt = at
}
