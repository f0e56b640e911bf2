import type { JobsOptions, WorkerOptions } from 'bullmq'

export const STATES = ['waiting', 'prioritized', 'delayed', 'active', 'completed', 'failed'] as const
export const PRIORITIES = [1, 2, 3] as const

export type State = (typeof STATES)[number]

/** The server that an application uses. `checkout` is the root of the build whose backend and client library it loads. */
export type Server =
  | { readonly kind: 'redis'; readonly port: number }
  | { readonly kind: 'sluice'; readonly url: string; readonly checkout: string }

/** A job's data, which tells the processor what to do. */
export interface Script {
  /** The outcome of each attempt. Later attempts complete. */
  readonly outcomes: readonly ('complete' | 'fail' | 'unrecoverable')[]
  readonly result?: unknown
  readonly reportsProgress?: boolean
  /** Kills the worker's process with SIGKILL during the job's first delivery. */
  readonly killsWorker?: boolean
  readonly padding?: string
}

export interface NewJob {
  /** Unique within a seed, so it tells apart the jobs that share an id. */
  readonly name: string
  readonly data: Script
  readonly opts: JobsOptions
}

export interface Page {
  readonly state: State
  readonly start: number
  readonly end: number
  readonly isAscending: boolean
}

export type WorkerSettings = Omit<WorkerOptions, 'connection'>

/** The progress of one attempt. It is `confirmed` when its worker emits `completed` or `failed`. */
export interface AttemptReport {
  readonly stage: 'started' | 'ended' | 'confirmed'
  readonly id: string
  readonly name: string
  readonly attemptsMade: number
  /** The machine's monotonic clock, which all processes share, in microseconds. */
  readonly at: number
}

/** An event of `QueueEvents`. */
export interface QueueEvent {
  readonly event: string
  readonly jobId?: string
  /** The result, the reason of the failure, the progress or the count, if the event has one. */
  readonly detail?: unknown
}

export interface Request {
  readonly id: number
  readonly method: string
  readonly args: readonly unknown[]
}

export interface Response {
  readonly kind: 'response'
  readonly id: number
  readonly value?: unknown
  readonly error?: string
}

/** What an application reports without a request. An `error` is an `error` event of BullMQ. */
export type Notification =
  | { readonly kind: 'attempt'; readonly report: AttemptReport }
  | { readonly kind: 'error'; readonly message: string }
