import type { MessageFilter } from '../consume/message-filter.js'

/** The options of `job()`. */
export interface JobOptions {
  /** The consumer group that handles the job. Default: the receipt's `dedupGroup`, or `workers`. */
  readonly group?: string | undefined
}

/** The options of `job.cancel()`. */
export interface CancelOptions {
  /** Whether a delayed job is cancelled for every group. Default: false, so the other groups still receive it. */
  readonly forAllGroups?: boolean | undefined
  /** Whether an active job is cancelled too. With `false`, it stays `active`. Default: true. */
  readonly active?: boolean | undefined
  /** Whether a job that could start now is cancelled too. With `false`, it stays. Default: true. */
  readonly ready?: boolean | undefined
  /** Whether a job that is delayed or backs off is cancelled too. With `false`, it stays. Default: true. */
  readonly delayed?: boolean | undefined
  /**
   * Whether a running job is `cancelled` at once. Its ack is then rejected, although its handler may still run.
   * Default: false.
   */
  readonly force?: boolean | undefined
}

/** The options of `job.retry()`. */
export interface JobRetryOptions {
  /** The states in which the job is retried. Default: both. */
  readonly states?: readonly ('retrying' | 'failed')[] | undefined
}

/** The options of `job.discard()`. */
export interface DiscardOptions {
  /** The states in which the job is discarded. Default: only `failed`. */
  readonly states?: readonly ('completed' | 'failed')[] | undefined
}

/** One priority, or a range that includes both of its ends. A missing end is open. */
export type PrioritySelector = number | { readonly min?: number; readonly max?: number }

/** The options of `jobs()` for one state, or for all. */
export interface JobListOptions extends JobOptions {
  /** The state to list. `active` includes `cancelling`. Default: all states, with the delayed jobs first. */
  readonly state?:
    | 'delayed'
    | 'waiting'
    | 'active'
    | 'retrying'
    | 'completed'
    | 'failed'
    | 'cancelled'
    | undefined
  /** Selects the jobs with this message key. */
  readonly key?: string | undefined
  /** Selects the jobs whose headers and key match, such as `{ headers: { type: 'newsletter' } }`. */
  readonly filter?: MessageFilter
  /** Selects the jobs with this dedup key. */
  readonly dedupKey?: string
  /** Selects the jobs whose value contains this string, with or without JSON escapes. It is case-sensitive. */
  readonly text?: string
  /** Like `text`, but also selects the jobs whose name, dedup key or error contains this string. */
  readonly search?: string
  /**
   * Selects the jobs that are at least this old when the operation begins, by the cluster's clock. The age counts from `finishedAt` for a
   * finished job, and otherwise from `publishedAt`. A job without that time, such as a delayed one, is not selected.
   */
  readonly olderThanMs?: number
  /** Selects the jobs with this priority, or in this range. It needs the order `delivery` or `reverse-delivery`. */
  readonly priority?: PrioritySelector
  /**
   * `oldest` and `newest` order by publish time. `finished` lists finished jobs, the latest first, and then those without a
   * finish time. `earliest-finished` is its reverse. `delivery` lists the waiting jobs in the order in which they would run, with the
   * retrying ones if `state` names them, and `reverse-delivery` is its reverse. Delayed jobs are ordered by due time. Default: by topic, partition and offset.
   */
  readonly order?:
    | 'partition'
    | 'oldest'
    | 'newest'
    | 'finished'
    | 'earliest-finished'
    | 'delivery'
    | 'reverse-delivery'
    | undefined
  /** Gives each job its `data`, or else a `dataError`. Default: false. */
  readonly data?: boolean | undefined
  /** The number of jobs to omit at the start of the list, at most 10,000. They do not count towards `limit`. Default: 0. */
  readonly skip?: number | undefined
  /** The maximum number of jobs. Default: no limit. */
  readonly limit?: number | undefined
  /** Stops a search, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `jobs()`. */
export interface JobQuery extends Omit<JobListOptions, 'state'> {
  /** The state to list, or several in any order. `active` includes `cancelling`, and delayed jobs come first. Default: all states. */
  readonly state?: JobListOptions['state'] | readonly NonNullable<JobListOptions['state']>[]
}

/** The options of `countJobs()` for priorities. */
export interface PriorityCountOptions extends JobOptions {
  /** The priorities, or ranges of them, to count. It needs a group with the order `any`. */
  readonly priorities: readonly PrioritySelector[]
}

/** The number of jobs in each state, and with each of the requested priorities. */
export type PriorityCounts = JobCounts & {
  /**
   * For each entry of the option: the jobs that could start now, because they are waiting, or their backoff has ended.
   * It is always present, and optional only so that a stub of `countJobs()` need not have it.
   */
  readonly priorities?: readonly JobCounts['waiting'][]
}

/** The options of `retryJobs()` for a key. */
export interface KeyJobsOptions extends JobOptions {
  /** The message key of the jobs. */
  readonly key: string
  /** Stops the operation. Calling the method again finishes it. */
  readonly signal?: AbortSignal | undefined
}

/** The options of `cancelJobs()` for a key. */
export interface CancelJobsOptions extends KeyJobsOptions {
  /** Whether to cancel the group's delayed jobs too. Default: true. */
  readonly delayed?: boolean | undefined
}

/**
 * The number of jobs in each state. It can be `at_least` or an `estimate` with a filter, a replaced group, open or aborted
 * transactions, or delayed jobs that keep becoming due. It can also be while a leader indexes its jobs, or beyond a limit.
 */
export type JobCounts = Readonly<
  Record<
    NonNullable<JobListOptions['state']>,
    { readonly count: number; readonly accuracy: 'exact' | 'at_least' | 'estimate' }
  >
> & {
  readonly retrying: {
    /** The number of these jobs whose backoff has ended. */
    readonly due?: number | undefined
  }
}
