import type { RescheduleOptions } from './job-moves.js'
import type { CancelOptions } from './job-options.js'
import type { JobStatus } from './job-status.js'
import type { ResultOptions } from './result-wait.js'

/** One message as seen by one consumer group. `sluice.job()` returns it. */
export interface Job<Result = unknown> {
  /** The id of the job, such as `reports.1:17:1767225600000`. Only an id that begins with `key:` can pass to another job. */
  readonly id: string
  /** The name of the job's topic. */
  readonly topic: string
  /**
   * Returns the job's current status.
   * @throws SluiceError GROUP_NOT_FOUND until the group's first worker has started
   */
  status(): Promise<JobStatus<Result>>
  /**
   * Waits until the job has completed, and returns its result. That is `undefined` unless the worker stores results.
   * @throws JobError if the job has no result; SluiceError; or the abort reason of `signal`
   */
  result(options?: ResultOptions): Promise<Result>
  /** Like `result`, but returns the result's JSON, in which numbers keep all their digits, as they do in `message.text`. */
  resultText(options?: ResultOptions): Promise<string | undefined>
  /**
   * Cancels the job, unless it has finished. For an outbox receipt, it first waits up to the client's `timeoutMs` for the relay.
   * @returns the resulting status. An active job is `cancelling`, and can still complete.
   * @throws JobError JOB_UNKNOWN if the job cannot be found; SluiceError
   */
  cancel(options?: CancelOptions): Promise<JobStatus<Result>>
  /**
   * Ends the backoff of a retrying job, or redelivers a failed job with fresh attempts and removes its dead letter.
   * @returns the resulting status, in which `retried` is false if the job was in another state
   */
  retry(): Promise<JobStatus<Result> & { readonly retried: boolean }>
  /**
   * Makes a delayed job due now, for every group. It keeps its id. Like `cancel`, it waits for an outbox relay.
   * @throws SluiceError JOB_NOT_DELAYED
   */
  promote(): Promise<JobStatus<Result>>
  /** Like `promote`, for any earlier or later due time. */
  reschedule(options: RescheduleOptions): Promise<JobStatus<Result>>
}
