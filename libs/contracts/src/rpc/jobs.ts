import { partitionRpc } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'

const JOB = {
  offset: json.natural,
  /** If it is given, a message with another timestamp is `unknown`. */
  timestamp: json.optional(json.number),
}

const jobRequest = json.object({ ...JOB, consumerId: json.natural })
export type JobRequest = json.Of<typeof jobRequest>

const retryJobRequest = json.object({
  ...JOB,
  consumerId: json.natural,
  /** Also redelivers a failed job, with fresh attempts. Its dead letter stays. */
  redrives: json.optional(json.boolean),
})
export type RetryJobRequest = json.Of<typeof retryJobRequest>

const jobStatusRequest = json.object({
  /** Absent if the group does not exist yet, so that every stored message is waiting. */
  consumerId: json.optional(json.natural),
  jobs: json.array(json.object({ ...JOB, version: json.optional(json.string) })),
  waitMs: json.natural,
})
export type JobStatusRequest = json.Of<typeof jobStatusRequest>

const jobReport = json.object({
  offset: json.natural,
  /** The message's timestamp. Absent in state `unknown`. */
  timestamp: json.optional(json.number),
  state: json.oneOf(
    'waiting',
    'active',
    'retrying',
    'cancelling',
    'completed',
    'failed',
    'cancelled',
    'unknown',
  ),
  /** Includes a running attempt. 0 after an ordinary ack, which stores nothing. */
  attempts: json.natural,
  /** As UTF-8, while the message is stored. */
  key: json.optional(json.string),
  /** JSON text, like `result`. */
  progress: json.optional(json.string),
  result: json.optional(json.string),
  resultError: json.optional(json.string),
  error: json.optional(json.string),
  retryAt: json.optional(json.number),
  /** The worker of the latest attempt. */
  worker: json.optional(json.string),
  /** A hash of the status, which is the same on every leader. */
  version: json.string,
})
export type JobReport = json.Of<typeof jobReport>

/** `index` is the job's position in the request. */
const changedJob = json.object({ index: json.natural, job: jobReport })
export type ChangedJob = json.Of<typeof changedJob>

const retriedJob = json.object({ job: jobReport, isRetried: json.boolean })
export type RetriedJob = json.Of<typeof retriedJob>

const listJobsRequest = json.object({
  consumerId: json.natural,
  /** `active` includes `cancelling`. */
  state: json.oneOf('active', 'retrying', 'failed'),
  from: json.natural,
  limit: json.positive,
})
export type ListJobsRequest = json.Of<typeof listJobsRequest>

const jobPage = json.object({
  /** In offset order. The broker limits its work, so a page that is not the last can be short or empty. */
  jobs: json.array(jobReport),
  /** The `from` of the next page, if there is one. */
  next: json.optional(json.natural),
})
export type JobPage = json.Of<typeof jobPage>

/** All need the feature `jobs`. */
export const JOB_RPCS = {
  /**
   * Returns the jobs whose version differs from the given one, or none after `waitMs`. It omits some of them if the
   * response would be too large or too slow.
   */
  JOB_STATUS: partitionRpc({
    method: 191,
    retry: 'query',
    request: jobStatusRequest,
    response: json.array(changedJob),
    waitMs: ({ waitMs }) => waitMs,
  }),
  /** Leaves a job in a final state unchanged. */
  CANCEL_JOB: partitionRpc({ method: 192, retry: 'idempotent', request: jobRequest, response: jobReport }),
  /** Ends a backoff. */
  RETRY_JOB: partitionRpc({
    method: 193,
    retry: 'idempotent',
    request: retryJobRequest,
    response: retriedJob,
  }),
  LIST_JOBS: partitionRpc({ method: 194, retry: 'query', request: listJobsRequest, response: jobPage }),
}
