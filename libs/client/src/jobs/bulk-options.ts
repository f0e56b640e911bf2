import type { MoveOptions } from './job-moves.js'
import type { JobListOptions, JobOptions } from './job-options.js'
import type { JobStatus } from './job-status.js'

/** Selects jobs, with `all` or else with criteria that a job must all match. */
export interface JobSelection extends Pick<
  JobListOptions,
  'filter' | 'dedupKey' | 'text' | 'search' | 'olderThanMs'
> {
  /** Selects all of the group's jobs, within any `olderThanMs`. A `filter` that has only empty prefixes needs it too. */
  readonly all?: boolean | undefined
  /** Selects the jobs with this message key. */
  readonly key?: string
  /** The maximum number of jobs to change. Of several topics, the one with the highest weight goes first. Default: no limit. */
  readonly limit?: number | undefined
  /** Stops the operation. */
  readonly signal?: AbortSignal | undefined
}

/** The options that `cancelJobs()`, `retryJobs()`, `discardJobs()` and `promoteJobs()` share. */
export interface BulkJobsOptions<State, Counts> extends JobSelection, JobOptions {
  /** Selects only the jobs that are in one of these states when the operation reaches them. */
  readonly states?: readonly State[]
  /** Only counts the jobs, and changes nothing. */
  readonly dryRun?: boolean | undefined
  /** Receives the counts so far after each request, with a `cursor` unless the operation has ended. A returned promise is awaited. */
  readonly onProgress?: ((progress: Counts & { readonly cursor: string | undefined }) => unknown) | undefined
  /** Resumes an operation with the same options, also in another process. The counts start at 0. */
  readonly cursor?: string | undefined
}

/** The options of `cancelJobs()`. */
export interface BulkCancelOptions extends BulkJobsOptions<
  'delayed' | 'waiting' | 'active' | 'retrying',
  CancelledJobs
> {
  /** Whether to cancel delayed jobs too. Default: true. */
  readonly delayed?: boolean | undefined
  /** Whether delayed jobs are cancelled for every group. Default: false, so the other groups still receive them. */
  readonly forAllGroups?: boolean | undefined
}

/** The options of `retryJobs()`. */
export type BulkRetryOptions = BulkJobsOptions<'retrying' | 'failed', RetriedJobs>

/** The options of `discardJobs()`. */
export type BulkDiscardOptions = Omit<
  BulkJobsOptions<'completed' | 'failed', DiscardedJobs>,
  'group' | 'states'
> & {
  /** The states in which a job is discarded. Default: only `failed`. */
  readonly states?: readonly ('completed' | 'failed')[]
  /** Spares this many of the matching jobs in each topic: those that have finished last, whatever their age. Jobs without a finish time count separately, in the order of the log. It needs no `all`. */
  readonly keep?: number
  /** Ignores the jobs that have finished after this time, in milliseconds since the epoch, also in the count of `keep`. It needs no `all`, and excludes `olderThanMs`. */
  readonly finishedBy?: number
  /** Makes a `limit` select each topic's jobs that have finished first. */
  readonly order?: 'earliest-finished' | undefined
  /** Lists the discarded jobs in the result. */
  readonly returnJobs?: boolean | undefined
}

/** The options of `promoteJobs()`. */
export type BulkPromoteOptions = Omit<BulkJobsOptions<'delayed' | 'retrying', PromotedJobs>, 'group'> &
  MoveOptions

/** The result of `cancelJobs()`. */
export interface CancelledJobs {
  /** Number of cancelled jobs, without those of a request whose response was lost. */
  readonly cancelled: number
  /** Number of active jobs whose workers are asked to stop. They can still complete. */
  readonly cancelling: number
  /** The other groups that have lost a delayed job, if any. */
  readonly otherGroups?: readonly string[]
}

/** The result of `retryJobs()`. */
export interface RetriedJobs {
  /** Number of retried jobs. */
  readonly retried: number
  /** Number of failed jobs of any key whose message was deleted, which need a redrive. */
  readonly skipped: number
}

/** The result of `discardJobs()`. */
export interface DiscardedJobs {
  /** Number of discarded jobs. */
  readonly discarded: number
  /** Number of jobs that were left as they are, for example because their dead letter has not been stored yet. */
  readonly skipped: number
  /** Only with `returnJobs`: the discarded jobs, the earliest finished first. Each has its `dedupKey` if its message is stored, and its `headers` if they fit into 1 KiB. */
  readonly jobs?: readonly (Pick<JobStatus, 'id' | 'receiptId' | 'topic' | 'group' | 'dedupKey'> & {
    readonly headers?: Readonly<Record<string, string>>
  })[]
}

/** The result of `promoteJobs()`. */
export interface PromotedJobs {
  /** Number of jobs that were delayed or in a backoff, and can now start. */
  readonly promoted: number
}
