import type { ConsumerOptions, GroupOptions } from '../consume/options.js'
import type {
  BulkCancelOptions,
  BulkDiscardOptions,
  BulkPromoteOptions,
  BulkRetryOptions,
  CancelledJobs,
  DiscardedJobs,
  PromotedJobs,
  RetriedJobs,
} from '../jobs/bulk-options.js'
import type { JobCounts, JobQuery, PriorityCountOptions, PriorityCounts } from '../jobs/job-options.js'
import type { JobStatus } from '../jobs/job-status.js'

/** The options of `queue.create()`. A setting that you omit keeps its value. */
export interface QueueOptions extends GroupOptions, Pick<ConsumerOptions, 'from'> {
  /** Deletes a job's message this long after every group has finished it, in milliseconds, but by default no sooner than ten minutes after. If another group or the topic itself has a longer period, that one applies. */
  readonly retentionAckedMs?: number | undefined
  /** Deletes a failed job and its dead letter this long after the failure, in milliseconds. It applies only to this group, even if others share its dead-letter topic. */
  readonly deadLetterRetentionMs?: number | undefined
  /** Applies only the settings that no worker, operator or earlier call has set for the group, and shortens no retention of an existing group's stored messages. A new group shortens no period of its topic, and takes over one that a deleted group has left. An existing group's `order` and `filter` must still match. */
  readonly ifMissing?: boolean | undefined
}

/**
 * The jobs of one consumer group, in one topic or in several weighted topics. `sluice.queue()` returns it.
 *
 * Except for `create`, its methods fail with `TOPIC_NOT_FOUND` or `GROUP_NOT_FOUND`, and change nothing, unless every
 * topic has the group.
 */
export interface Queue {
  /** The names of the topics, the one with the highest weight first. */
  readonly topics: readonly string[]
  /** The name of the consumer group. */
  readonly group: string
  /**
   * Creates the topics and the group if they do not exist, and applies the given settings. Every instance of a service can
   * call this at startup. A paused queue stays paused, also in a new topic.
   * @throws SluiceError GROUP_MISMATCH for a setting that an existing group cannot change, such as `order`
   */
  create(options?: QueueOptions): Promise<void>
  /**
   * Stops delivering jobs to all of the group's workers. Running and prefetched jobs continue, and publishing still works.
   * @throws SluiceError GROUP_MISMATCH if another group has replaced this one
   */
  pause(): Promise<void>
  /** Ends a pause. */
  resume(): Promise<void>
  /** Returns whether the group is paused in all of the queue's topics. */
  isPaused(): Promise<boolean>
  /** Also returns the number of jobs that could start now with each of the given priorities. */
  countJobs(options: Omit<PriorityCountOptions, 'group'>): Promise<PriorityCounts>
  /** Returns the number of jobs in each state. */
  countJobs(): Promise<JobCounts>
  /** Returns an async iterator over the jobs that match all given options. */
  jobs(options?: Omit<JobQuery, 'group'>): AsyncGenerator<JobStatus, void, undefined>
  /** Cancels the selected unfinished jobs. Jobs that are published later still run. */
  cancelJobs(options: Omit<BulkCancelOptions, 'group'>): Promise<CancelledJobs>
  /** Retries the selected retrying and failed jobs once. */
  retryJobs(options: Omit<BulkRetryOptions, 'group'>): Promise<RetriedJobs>
  /** Removes the selected failed jobs with their dead letters, or completed jobs with their results. */
  discardJobs(options: BulkDiscardOptions): Promise<DiscardedJobs>
  /** Ends the backoff of the selected retrying jobs, and makes the selected delayed jobs due. */
  promoteJobs(options: BulkPromoteOptions): Promise<PromotedJobs>
}
