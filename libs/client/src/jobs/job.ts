import type { JobData } from './job-data.js'
import type { MoveOptions, RescheduleOptions } from './job-moves.js'
import type { CancelOptions, DiscardOptions, JobRetryOptions } from './job-options.js'
import type { JobStatus } from './job-status.js'
import type { ResultOptions } from './result-wait.js'

/**
 * One message as seen by one consumer group. `sluice.job()` returns it. Only the library creates a `Job`, so any release
 * can add members.
 */
export interface Job<Result = unknown, Data extends JobData = JobData> {
  /** The id of the job, such as `reports.1:17:1767225600000`. Only an id that begins with `key:` can pass to another job. */
  readonly id: string
  /** The name of the job's topic. */
  readonly topic: string
  /**
   * Returns the job's current status.
   * @throws SluiceError GROUP_NOT_FOUND until `queue.create()` or the first worker has created the group
   */
  status(): Promise<JobStatus<Result>>
  /**
   * Returns the job's value, key and headers, in any state.
   * @throws SluiceError JOB_DATA_NOT_FOUND if its message is still in the outbox, or is no longer stored
   */
  data(): Promise<Data>
  /**
   * Waits until the job has completed, and returns its result. That is `undefined` unless the worker stores results.
   * @throws JobError if the job has no result; SluiceError; or the abort reason of `signal`
   */
  result(options?: ResultOptions): Promise<Result>
  /** Like `result`, but returns the result's JSON, in which numbers keep all their digits, as they do in `message.text`. */
  resultText(options?: ResultOptions): Promise<string | undefined>
  /** This form can be passed as a callback, such as an event listener. */
  cancel(): Promise<JobStatus<Result>>
  /**
   * Cancels the job in its group, unless it has finished. For an outbox receipt, it first waits up to the client's `timeoutMs` for the relay.
   * @returns the resulting status. An active job is `cancelling`, and can still complete.
   * @throws JobError JOB_UNKNOWN if the job cannot be found; SluiceError
   */
  // oxlint-disable-next-line typescript/unified-signatures -- a callback's argument must not be checked as options
  cancel(options?: CancelOptions): Promise<JobStatus<Result>>
  /**
   * Ends the backoff of a retrying job, or redelivers a failed job with fresh attempts and removes its dead letter.
   * @returns the resulting status, in which `retried` is false if the job was in another state
   */
  retry(): Promise<JobStatus<Result> & { readonly retried: boolean }>
  /** With `states`, it changes only a job in one of those states. */
  // oxlint-disable-next-line typescript/unified-signatures -- a callback's argument must not be checked as options
  retry(options?: JobRetryOptions): Promise<JobStatus<Result> & { readonly retried: boolean }>
  /**
   * Removes a failed job with its dead letter, so that it becomes `unknown`.
   * @returns the resulting status, in which `discarded` is false if the job was in another state
   */
  discard(): Promise<JobStatus<Result> & { readonly discarded: boolean }>
  /** With `states`, it can also remove a completed job with its result. */
  // oxlint-disable-next-line typescript/unified-signatures -- a callback's argument must not be checked as options
  discard(options?: DiscardOptions): Promise<JobStatus<Result> & { readonly discarded: boolean }>
  /**
   * Makes a delayed job due now. Its id stays valid. Like `cancel`, it waits for an outbox relay.
   * @throws SluiceError JOB_NOT_DELAYED, or JOB_SHARED if the topic has other groups
   */
  promote(): Promise<JobStatus<Result>>
  /** With `forAllGroups`, it also moves the job of the topic's other groups. */
  // oxlint-disable-next-line typescript/unified-signatures -- a callback's argument must not be checked as options
  promote(options?: MoveOptions): Promise<JobStatus<Result>>
  /** Like `promote`, for any earlier or later due time. */
  reschedule(options: RescheduleOptions): Promise<JobStatus<Result>>
}
