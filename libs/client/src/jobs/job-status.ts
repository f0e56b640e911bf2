import { parseExactJson } from '../exact-json.js'
import { SluiceError } from '../sluice-error.js'
import { type DataFields, type JobData, jobDataOf } from './job-data.js'
import { isDelayedId, isKeyId, isOutboxId } from './job-reference.js'

/**
 * The state of a job. `retrying`: it waits for its backoff to end. `cancelling`: it was cancelled while a worker holds it.
 * `failed`: it was dead-lettered. `unknown`: there is no such job, the group's filter skips it, or its final state is
 * no longer stored.
 */
export type JobState =
  | 'delayed'
  | 'waiting'
  | 'active'
  | 'retrying'
  | 'cancelling'
  | 'completed'
  | 'failed'
  | 'cancelled'
  | 'unknown'

/** The status of one message in one consumer group. Only the library creates a `JobStatus`. */
export interface JobStatus<Result = unknown> {
  /** The id of the job. A job that was found by its `dedupKey` has its permanent id here once it is in the topic. */
  readonly id: string
  /** The id that `publish()` returned. For a delayed or outbox job, it can differ from `id`. */
  readonly receiptId: string
  /** The name of the job's topic. */
  readonly topic: string
  /** The name of the job's consumer group. */
  readonly group: string
  /** The current state. */
  readonly state: JobState
  /** The number of attempts, including a running one. It is 0 if a worker without `results` completed the job. */
  readonly attempts: number
  /** The job's priority, unless it is 0 or its message was deleted. */
  readonly priority?: number
  /** The job's own limit of attempts, which overrides the group's. */
  readonly maxDeliveries?: number
  /** In a group with `maxStalls`: how many leases of an unfinished job have expired, if any. */
  readonly stalls?: number
  /** The message key. */
  readonly key?: string
  /** The latest value that the handler passed to `message.progress()`. */
  readonly progress?: unknown
  /** Like `resultText`, for the progress. */
  readonly progressText?: string
  /** The result of a completed job. */
  readonly result?: Result
  /** The exact JSON of the result. Present only if `JSON.parse` would change a number, such as 0.12345678901234567890. */
  readonly resultText?: string
  /** Why a completed job has no valid result. */
  readonly resultError?: string
  /** The error of the latest failed attempt, or `expired` after the deadline. */
  readonly error?: string
  /** The error of the latest failed attempt, if the job has expired since. */
  readonly lastError?: string
  /** The timestamp of the message, once it is in the topic, in milliseconds since the epoch. */
  readonly publishedAt?: number
  /** When the latest attempt started, in milliseconds since the epoch. A job that completed without `results` has none. */
  readonly startedAt?: number
  /** When the job finished, in milliseconds since the epoch. A job that completed without `results` has none. */
  readonly finishedAt?: number
  /** The stack trace of a failed job. Only `job.status()` returns it, if the access key may consume the dead-letter topic. */
  readonly stack?: string
  /** When the backoff of a retrying job ends, in milliseconds since the epoch. */
  readonly retryAt?: number
  /** When a delayed job is due, in milliseconds since the epoch. */
  readonly deliverAt?: number
  /** The deadline for starting the job, in milliseconds since the epoch. A manual retry ignores it. */
  readonly expiresAt?: number
  /** The `workerName` of the latest attempt. */
  readonly worker?: string
  /** Only from `jobs()`: the header `name`, or else the header `type`. */
  readonly name?: string
  /** Only from `jobs()`: the dedup key of the message. */
  readonly dedupKey?: string
  /** Only from `jobs()`: the first 256 bytes of the message value, as UTF-8. */
  readonly messagePreview?: string
  /** Only from `jobs()` with `data: true`: what `job.data()` returns. */
  readonly data?: JobData
  /** Only from `jobs()` with `data: true`: why the job has no `data`, for example because retention has deleted its message. */
  readonly dataError?: string
  /** Only from `cancel()` of a delayed job: the other groups that have lost it, if any. */
  readonly otherGroups?: readonly string[]
}

/** The codes of a `JobError`. */
export type JobErrorCode = 'JOB_FAILED' | 'JOB_CANCELLED' | 'JOB_UNKNOWN' | 'JOB_TIMEOUT' | 'INVALID_RESULT'

/** The error with which `job.result()` rejects when the job has no result, and `job.cancel()` when it is unknown. */
export class JobError extends SluiceError {
  /** Why there is no result. */
  declare readonly code: JobErrorCode
  /** The latest status of the job. It is undefined only after a timeout before the cluster's first response. */
  readonly job: JobStatus | undefined

  constructor(code: JobErrorCode, message: string, job: JobStatus | undefined) {
    super(code, message, { retriable: code === 'JOB_TIMEOUT', outcome: 'unknown' })
    this.job = job
  }
}

/** The members that every status has. */
type RequiredKey = 'id' | 'receiptId' | 'topic' | 'group' | 'state' | 'attempts'
type OptionalKey = Exclude<keyof JobStatus, RequiredKey>

/** The name of each optional member in the API. A status has its members in this order, in which programs print them. */
const FIELD_NAMES = {
  priority: 'priority',
  maxDeliveries: 'max_deliveries',
  stalls: 'stalls',
  key: 'key',
  progress: 'progress',
  progressText: 'progress_text',
  result: 'result',
  resultText: 'result_text',
  resultError: 'result_error',
  error: 'error',
  lastError: 'last_error',
  stack: 'stack',
  retryAt: 'retry_at',
  deliverAt: 'deliver_at',
  expiresAt: 'expires_at',
  publishedAt: 'published_at',
  startedAt: 'started_at',
  finishedAt: 'finished_at',
  worker: 'worker',
  name: 'name',
  dedupKey: 'dedup_key',
  messagePreview: 'message_preview',
  data: 'data',
  dataError: 'data_error',
  otherGroups: 'other_groups',
} as const satisfies Record<OptionalKey, string>

const OPTIONAL_FIELDS = Object.entries(FIELD_NAMES)

type OptionalFields = {
  readonly [Key in keyof Omit<JobStatus, RequiredKey | 'data'> as (typeof FIELD_NAMES)[Key]]: JobStatus[Key]
}

/** A job in a response of the API. */
export interface JobFields extends Pick<JobStatus, 'topic' | 'group' | 'state' | 'attempts'>, OptionalFields {
  readonly job_id: string
  readonly receipt_id?: string
  readonly data?: DataFields
  /** The job is `unknown` because its ack has just discarded it, and the other fields describe the completed job. */
  readonly was_completed?: boolean
  readonly version: string
}

export function statusOf(fields: JobFields): JobStatus {
  const { job_id: id, topic, group, state, attempts, data } = fields
  const status: Pick<JobStatus, RequiredKey> & Record<string, unknown> = {
    id,
    receiptId: fields.receipt_id ?? id,
    topic,
    group,
    state,
    attempts,
  }
  for (const [key, name] of OPTIONAL_FIELDS) {
    const value = fields[name]
    if (value !== undefined) status[key] = value
  }
  if (fields.result_text !== undefined) status['result'] = parseExactJson(fields.result_text)
  if (fields.progress_text !== undefined) status['progress'] = parseExactJson(fields.progress_text)
  if (data !== undefined) status['data'] = jobDataOf(data, id, undefined)
  return status
}

export function unknownJobError(job: JobStatus): JobError {
  if (isDelayedId(job.id))
    return new JobError(
      'JOB_UNKNOWN',
      `Job ${job.id} does not exist, was replaced through its scheduleId, is skipped by its group's filter, or its outcome is no longer stored.`,
      job,
    )
  if (isKeyId(job.id))
    return new JobError(
      'JOB_UNKNOWN',
      `Topic ${job.topic} has no job with the dedup key ${JSON.stringify(job.id.slice('key:'.length))}. None has arrived yet, its group's filter skips it, or its outcome is no longer stored.`,
      job,
    )
  return new JobError(
    'JOB_UNKNOWN',
    `Job ${job.id} does not exist, its group's filter skips it, or its outcome is no longer stored.${outboxHint(job.id)}`,
    job,
  )
}

function outboxHint(id: string): string {
  return isOutboxId(id)
    ? ' It was published in a transaction, so it may still run: check the commit, the relay, and the tables sluice.outbox and sluice.outbox_failed.'
    : ''
}

/** Returns why a job that has ended has no result, or undefined if it has one or has not ended. */
export function jobErrorOf(job: JobStatus): JobError | undefined {
  const { id, state, error = 'its lease expired', lastError, resultError } = job
  const cause = lastError === undefined ? '' : `, after the error: ${lastError}`
  if (state === 'failed') return new JobError('JOB_FAILED', `Job ${id} failed: ${error}${cause}`, job)
  if (state === 'cancelled') return new JobError('JOB_CANCELLED', `Job ${id} was cancelled.`, job)
  if (state === 'unknown') return unknownJobError(job)
  if (resultError === undefined) return undefined
  return new JobError('INVALID_RESULT', `Job ${id} completed, but has no valid result: ${resultError}`, job)
}
