/** The error codes of the HTTP API, which `docs/reference/error-codes.md` describes. */
export const API_ERROR_CODES = [
  'INVALID_REQUEST',
  'MALFORMED_JSON',
  'UNSUPPORTED_MEDIA_TYPE',
  'PAYLOAD_TOO_LARGE',
  'HEADERS_TOO_LARGE',
  'REQUEST_TIMEOUT',
  'MESSAGE_TOO_LARGE',
  'ROUTE_NOT_FOUND',
  'METHOD_NOT_ALLOWED',
  'UNAUTHENTICATED',
  'FORBIDDEN',
  'ORIGIN_NOT_ALLOWED',
  'HOST_NOT_ALLOWED',
  'RATE_LIMITED',
  'ACCESS_CONTROL_OFF',
  'ACCESS_KEY_NOT_FOUND',
  'ACCESS_KEY_LIMIT',
  'LAST_ACCESS_KEY',
  'TOPIC_NOT_FOUND',
  'TOPIC_EXISTS',
  'PARTITION_NOT_FOUND',
  'PARTITION_CLOSED',
  'PARTITION_LIMIT',
  'PRODUCER_NOT_FOUND',
  'PRODUCER_TOPIC_MISMATCH',
  'CONSUMER_NOT_FOUND',
  'CONSUMER_TOPIC_MISMATCH',
  'REGISTRATION_LIMIT',
  'GROUP_LIMIT',
  'GROUP_NOT_FOUND',
  'GROUP_NOT_EMPTY',
  'GROUP_MISMATCH',
  'START_REQUIRED',
  'TRANSACTION_NOT_FOUND',
  'TRANSACTION_NOT_OPEN',
  'TRANSACTION_UNFINISHED',
  'NO_MESSAGES',
  'OFFSET_OUT_OF_RANGE',
  'BROKER_NOT_FOUND',
  'BROKER_EXISTS',
  'BROKER_UNREACHABLE',
  'BROKER_REFUSED',
  'BROKER_FENCED',
  'CLUSTER_SECRET_REQUIRED',
  'RECOVERY_REFUSED',
  'NOT_ENOUGH_BROKERS',
  'LAST_BROKER',
  'BROKER_IN_USE',
  'PLAN_RUNNING',
  'PLAN_NOT_FOUND',
  'MOVE_CONFLICT',
  'NOT_LEADER',
  'NO_QUORUM',
  'OVERLOADED',
  'TIMEOUT',
  'SQL_ROLE_MISSING',
  'STALE_SEQUENCE',
  'OUT_OF_ORDER',
  'SOURCE_BEHIND',
  'JOB_NOT_DELAYED',
  'JOB_SHARED',
  'JOB_DATA_NOT_FOUND',
  'JOB_LIMIT',
  'SOURCE_LIMIT',
  'SCHEDULE_NOT_FOUND',
  'SCHEDULE_LIMIT',
  'UNSUPPORTED_VERSION',
  'CORRUPT_BATCH',
  'MANAGER_UNAVAILABLE',
  'CONNECTION_LOST',
  'BAD_UPSTREAM_ANSWER',
  'LEASE_EXPIRED',
  'NOT_READY',
  'SHUTTING_DOWN',
  'MESSAGES_DAMAGED',
  'STATE_DAMAGED',
  'STORAGE_FAILED',
  'INTERNAL',
] as const

/** The error codes that the library adds to those of the API. */
type ClientErrorCode =
  /** No address of the cluster responds. */
  | 'UNREACHABLE'
  /** The response did not come from Sluice: the address is wrong, or a proxy responded. */
  | 'NOT_SLUICE'
  /** The `key` function threw, timed out, or returned something other than an access key or token. */
  | 'KEY_UNAVAILABLE'
  /** The publish queue has reached `queueBytesMax`. */
  | 'QUEUE_FULL'
  /** A handler ran for longer than `handlerTimeoutMs`. */
  | 'HANDLER_TIMEOUT'
  /** `aroundHandler` returned without calling `run()`, or threw an error of its own after calling it. Also an error in `onCompleted` or `onFailed`. */
  | 'HOOK_FAILED'
  /** From `run()` in `aroundHandler`, and in `onFailed`: the message was nacked without an error. */
  | 'NACKED'
  /** From `run()` in `aroundHandler`: the message was released, which uses no attempt. */
  | 'RELEASED'
  /** A loop with `follow: false` cannot reach the end, because dead letters block messages. */
  | 'GROUP_BLOCKED'
  /** The `transaction` option is a pool, or its transaction is not open; or a handler tried to end its transaction. */
  | 'NOT_IN_TRANSACTION'
  /** The `database` option is a setup whose transactions cannot be isolated from each other. */
  | 'UNSAFE_DATABASE'
  /** The pool of the `database` option has no free connection, so handlers may be deadlocked. */
  | 'POOL_EXHAUSTED'
  /** The application's database lacks the schema that `sluice outbox sql` prints. */
  | 'SCHEMA_MISSING'
  /** The database lacks messages that the group has acknowledged, because it was restored or has failed over. */
  | 'INBOX_BEHIND'
  /** The cluster was restored, and the inbox cannot tell which messages it has applied. */
  | 'INBOX_MISMATCH'
  /** The inbox received a delayed message or tick that it may have applied before a restore of the cluster. */
  | 'POSSIBLE_DUPLICATE'
  /** A topic lacks messages that the outbox has published, for example because the cluster was restored. */
  | 'SOURCE_AHEAD'
  /** The outbox still has messages at the timeout of `drained()`, or the cluster has rejected some. */
  | 'NOT_DRAINED'
  /** The job was dead-lettered. */
  | 'JOB_FAILED'
  /** The job was cancelled. */
  | 'JOB_CANCELLED'
  /** There is no such job, the group's filter skips it, or its final state is no longer stored. */
  | 'JOB_UNKNOWN'
  /** The job has not finished within the timeout of `job.result()`. */
  | 'JOB_TIMEOUT'
  /** A job completed, but its result is too large, is not JSON, or does not match the result schema. */
  | 'INVALID_RESULT'
  /** A progress value is too large, or is not JSON. */
  | 'INVALID_PROGRESS'
  /** `close()` has already been called. */
  | 'CLOSED'
  /** A value cannot be published or decoded, or does not match the schema of its topic. */
  | 'INVALID_MESSAGE'

/**
 * The `code` of a `SluiceError`: a code of the HTTP API or of the library. Later versions may add codes, so a `switch`
 * needs a `default`.
 */
export type ErrorCode = (typeof API_ERROR_CODES)[number] | ClientErrorCode | (string & {})

/** How far a bulk operation had come when it failed. It has the counts of that operation's result. */
export interface BulkProgress {
  /** Resumes the operation, as its option `cursor`. Without one, run the operation again. */
  readonly cursor: string | undefined
  readonly cancelled?: number
  readonly cancelling?: number
  readonly retried?: number
  readonly discarded?: number
  readonly promoted?: number
  readonly skipped?: number
}

/** The properties of a {@link SluiceError} other than its code and message. */
export interface ErrorDetails {
  readonly retriable: boolean
  readonly outcome: 'no' | 'unknown'
  readonly retryAfterMs?: number | undefined
  readonly response?: Readonly<Record<string, unknown>> | undefined
  readonly progress?: BulkProgress | undefined
  readonly cause?: unknown
}

/** The error of a failed operation. Branch on `code`; the message is for people and may change. */
export class SluiceError extends Error {
  override readonly name = 'SluiceError'
  /** Identifies the kind of failure. */
  readonly code: ErrorCode
  /**
   * Whether the same request may succeed later. The library has already retried it until `timeoutMs` expired, if
   * retrying was safe.
   */
  readonly retriable: boolean
  /** Whether the request took effect. `no`: nothing was changed. `unknown`: it may have taken effect. */
  readonly outcome: 'no' | 'unknown'
  /** How long to wait before a retry, from the Retry-After header, in milliseconds. 0 without that header. */
  readonly retryAfterMs: number
  /** The body of the cluster's error response, or an empty object if there was no response. */
  readonly response: Readonly<Record<string, unknown>>
  /** Present if a bulk operation may have changed jobs. The counts can omit jobs of the step that failed. */
  declare readonly progress?: BulkProgress

  constructor(code: ErrorCode, message: string, details: ErrorDetails) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.retriable = details.retriable
    this.outcome = details.outcome
    this.retryAfterMs = details.retryAfterMs ?? 0
    this.response = details.response ?? {}
    if (details.progress !== undefined) this.progress = details.progress
  }
}

/** Creates the error for a value or option that the library rejects without contacting the cluster. */
export function invalidMessage(message: string, cause?: unknown): SluiceError {
  return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
}

export function isCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof SluiceError && error.code === code
}

export function clientClosed(): SluiceError {
  return new SluiceError('CLOSED', 'this Sluice object is closed', { retriable: false, outcome: 'no' })
}
