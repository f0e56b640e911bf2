import type { JobState, JobStatus, QueueOptions } from '@sluice/client'

/* All times are wall-clock times, which agree in all processes of this scenario. */

export interface Job {
  /** The message's value. No name contains another. */
  readonly name: string
  readonly topic: string
  readonly key: string
  /** The header `kind`. */
  readonly kind: string
  /** Whether most of its attempts fail. */
  readonly isFaulty: boolean
  readonly sentAt: number
  readonly dueAt: number | undefined
  readonly deadline: number | undefined
  /** Undefined until the publish is acknowledged. */
  receipt?: { readonly id: string; readonly at: number }
}

/** One group's record of a job. */
export interface Track {
  readonly job: Job
  readonly service: Service
  /** The state at the latest observation. Before the first, it is the state in which the job was published. */
  state: JobState
  /** The job did not reach its final state before this time. */
  unfinishedAt: number
  /** Whether retention has rightly deleted its message. A longer retention does not bring that back. */
  isDeleted: boolean
  /** The attempts since the latest observation. */
  attempts: Attempt[]
  /** The start of the first command that may have retried it, which removes its deadline. */
  retriedAt: number
  /** The start of the first command that may have promoted it. */
  promotedAt: number
}

export interface Attempt {
  readonly at: number
  readonly receiptId: string
  readonly succeeds: boolean
  readonly hooks: HookCall[]
}

export interface HookCall {
  readonly name: 'onCompleted' | 'onFailed'
  readonly deliveryCount: number
  readonly isLastAttempt: boolean
  /** The job's status as the hook has read it, unless that request has failed. */
  readonly status: JobStatus | undefined
  readonly endedAt: number
}

/** An application with a consumer group of its own. */
export interface Service {
  readonly group: string
  /** The topics of its current version. */
  topics: readonly string[]
  /** The options that its current version passes to `create()`. */
  options: QueueOptions
  /** The options that may have been in force since the latest observation. */
  recentOptions: QueueOptions[]
  /** Whether the queue was paused at the latest observation. */
  wasPaused: boolean
  readonly tracks: Map<Job, Track>
}

export type Effect = 'cancel' | 'retry' | 'discard' | 'promote' | 'pause' | 'resume' | 'create' | 'read'

/** What a command claims before it is sent. */
export interface Intent {
  readonly text: string
  readonly effect: Effect
  readonly service: Service
  readonly topics: readonly string[]
  /** The job of a command for a single job. */
  readonly job?: Job
  /** Default: it names no job. */
  readonly names?: (job: Job) => boolean
  /** Whether it applies to the other group too, as long as a job is delayed. */
  readonly isForAllGroups?: boolean
  /** The codes with which a healthy cluster may reject it. */
  readonly rejections?: readonly string[]
}

/** What a command's response confirms. */
export interface Confirmation {
  /** The number of jobs that it has changed. */
  readonly count?: number
  /** Whether it has left out none of the jobs that it names. */
  readonly isComplete?: boolean
}

export interface Call extends Intent, Confirmation {
  readonly startedAt: number
  readonly endedAt: number
  readonly outcome: 'confirmed' | 'no' | 'unknown'
}

const UNFINISHED: ReadonlySet<JobState> = new Set(['delayed', 'waiting', 'active', 'retrying', 'cancelling'])

export function isUnfinished(state: JobState): boolean {
  return UNFINISHED.has(state)
}

export function newTrack(service: Service, job: Job): Track {
  return {
    job,
    service,
    state: job.dueAt === undefined ? 'waiting' : 'delayed',
    unfinishedAt: job.sentAt,
    isDeleted: false,
    attempts: [],
    retriedAt: Infinity,
    promotedAt: Infinity,
  }
}

/** Returns whether a call is allowed to change a job in a group. */
export function reaches(call: Call, { job, service, state }: Track): boolean {
  return (
    (call.service === service || (call.isForAllGroups === true && state === 'delayed')) &&
    call.topics.includes(job.topic) &&
    job.sentAt <= call.endedAt &&
    call.names?.(job) === true
  )
}

/** Returns the start of the first call that may have had this effect on a job, or Infinity. */
export function firstAt(calls: readonly Call[], effect: Effect, track: Track): number {
  const found = calls.filter(
    (call) => call.effect === effect && call.outcome !== 'no' && reaches(call, track),
  )
  return Math.min(...found.map(({ startedAt }) => startedAt))
}
