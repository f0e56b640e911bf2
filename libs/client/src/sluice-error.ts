/** Codes of the HTTP API; `docs/guides/http.md` says what each one means. */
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
  'GROUP_NOT_FOUND',
  'GROUP_MISMATCH',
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
  'UNSUPPORTED_VERSION',
  'CORRUPT_BATCH',
  'MANAGER_UNAVAILABLE',
  'CONNECTION_LOST',
  'BAD_UPSTREAM_ANSWER',
  'LEASE_EXPIRED',
  'NOT_READY',
  'SHUTTING_DOWN',
  'STORAGE_FAILED',
  'INTERNAL',
] as const

/** Codes of the library itself. */
type ClientErrorCode =
  /** No address answers. */
  | 'UNREACHABLE'
  /** What answers at the address is not Sluice, or a proxy answered in its place. */
  | 'NOT_SLUICE'
  /** More is waiting to be published than `queueBytesMax` allows. */
  | 'QUEUE_FULL'
  /** A handler ran for longer than `handlerTimeoutMs`. */
  | 'HANDLER_TIMEOUT'
  /** A loop with `follow: false` cannot reach the end, because dead letters block messages. */
  | 'GROUP_BLOCKED'
  /** `close()` was called before. */
  | 'CLOSED'
  /** A value that cannot be sent, or a message that does not fit the schema of its topic. */
  | 'INVALID_MESSAGE'

/** Later versions may add codes, so a `switch` needs a `default`. */
export type ErrorCode = (typeof API_ERROR_CODES)[number] | ClientErrorCode | (string & {})

/** What a {@link SluiceError} knows beside its sentence. */
export interface ErrorDetails {
  readonly retriable: boolean
  readonly outcome: 'no' | 'unknown'
  readonly retryAfterMs?: number | undefined
  readonly answer?: Readonly<Record<string, unknown>> | undefined
  readonly cause?: unknown
}

/** Every failure of the library. Branch on `code`; the message is for people and may change. */
export class SluiceError extends Error {
  override readonly name = 'SluiceError'
  readonly code: ErrorCode
  /** The same call may succeed later. The library has repeated it already, until its time was over. */
  readonly retriable: boolean
  /** `no`: nothing was changed. `unknown`: the call may have taken effect. */
  readonly outcome: 'no' | 'unknown'
  /** The same call is of no use before that, as the answer says. Milliseconds, else 0. */
  readonly retryAfterMs: number
  /** The whole answer of the cluster, if it gave one. */
  readonly answer: Readonly<Record<string, unknown>>

  constructor(code: ErrorCode, message: string, details: ErrorDetails) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.retriable = details.retriable
    this.outcome = details.outcome
    this.retryAfterMs = details.retryAfterMs ?? 0
    this.answer = details.answer ?? {}
  }
}

/** A mistake in what the program asked for: nothing was sent. */
export function invalidMessage(message: string, cause?: unknown): SluiceError {
  return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
}

export function isCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof SluiceError && error.code === code
}
