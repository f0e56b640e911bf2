import { BrokerError, type Component, ERROR_CODES, type ErrorCode, isErrorCode } from '@sluice/domain'

export const PROBLEMS = {
  INVALID_REQUEST: { status: 400, title: 'The request is not valid' },
  MALFORMED_JSON: { status: 400, title: 'The body is not JSON' },
  UNSUPPORTED_MEDIA_TYPE: { status: 415, title: 'The content type is not supported' },
  PAYLOAD_TOO_LARGE: { status: 413, title: 'The body is too large' },
  HEADERS_TOO_LARGE: { status: 431, title: 'The headers are too large' },
  REQUEST_TIMEOUT: { status: 408, title: 'The request did not arrive in time' },
  MESSAGE_TOO_LARGE: { status: 413, title: 'A message is too large' },
  ROUTE_NOT_FOUND: { status: 404, title: 'No such path' },
  METHOD_NOT_ALLOWED: { status: 405, title: 'The method is not allowed for this path' },
  UNAUTHENTICATED: { status: 401, title: 'A valid access key is required' },
  FORBIDDEN: { status: 403, title: 'The access key does not allow this request' },
  ORIGIN_NOT_ALLOWED: { status: 403, title: 'Requests from this origin are not allowed' },
  HOST_NOT_ALLOWED: { status: 403, title: 'This host name is not allowed' },
  RATE_LIMITED: { status: 429, title: 'The rate limit of the access key is exceeded' },
  ACCESS_CONTROL_OFF: { status: 409, title: 'Access control is off' },
  ACCESS_KEY_NOT_FOUND: { status: 404, title: 'The access key does not exist' },
  ACCESS_KEY_LIMIT: { status: 409, title: 'The cluster has too many access keys' },
  LAST_ACCESS_KEY: { status: 409, title: 'The last access key cannot be revoked' },
  TOPIC_NOT_FOUND: { status: 404, title: 'The topic does not exist' },
  TOPIC_EXISTS: { status: 409, title: 'The topic already exists' },
  PARTITION_NOT_FOUND: { status: 404, title: 'The partition does not exist' },
  PARTITION_CLOSED: { status: 409, title: 'The partition is closed' },
  PARTITION_LIMIT: { status: 409, title: 'A partition limit has been reached' },
  PRODUCER_NOT_FOUND: { status: 404, title: 'The producer does not exist' },
  PRODUCER_TOPIC_MISMATCH: { status: 403, title: 'The producer belongs to another topic' },
  CONSUMER_NOT_FOUND: { status: 404, title: 'The consumer does not exist' },
  CONSUMER_TOPIC_MISMATCH: { status: 403, title: 'The consumer belongs to another topic' },
  REGISTRATION_LIMIT: { status: 409, title: 'The cluster has too many producers and consumers' },
  GROUP_LIMIT: { status: 409, title: 'The cluster has too many consumer groups' },
  GROUP_NOT_FOUND: { status: 404, title: 'The consumer group does not exist' },
  GROUP_NOT_EMPTY: { status: 409, title: 'The group has members or running jobs' },
  GROUP_MISMATCH: { status: 409, title: 'The request conflicts with the settings of the consumer group' },
  START_REQUIRED: { status: 409, title: 'The consumer group needs a start position' },
  TRANSACTION_NOT_FOUND: { status: 404, title: 'The transactional id does not exist' },
  TRANSACTION_NOT_OPEN: { status: 409, title: 'The transaction is not open' },
  TRANSACTION_UNFINISHED: { status: 409, title: 'The transaction is unfinished' },
  NO_MESSAGES: { status: 404, title: 'No messages are available' },
  OFFSET_OUT_OF_RANGE: { status: 416, title: 'The offset is out of range' },
  BROKER_NOT_FOUND: { status: 404, title: 'The broker does not exist' },
  BROKER_EXISTS: { status: 409, title: 'The broker is already a member of the cluster' },
  BROKER_UNREACHABLE: { status: 502, title: 'The broker cannot be reached' },
  BROKER_FENCED: { status: 409, title: 'The broker was removed by a forced recovery' },
  CLUSTER_SECRET_REQUIRED: {
    status: 401,
    title: 'Authentication with the cluster secret is required',
  },
  RECOVERY_REFUSED: { status: 409, title: 'The recovery plan cannot be applied' },
  BROKER_REFUSED: { status: 409, title: 'The broker cannot join the cluster' },
  NOT_ENOUGH_BROKERS: { status: 503, title: 'Too few brokers are available for the replicas' },
  LAST_BROKER: { status: 409, title: 'The last broker cannot be removed' },
  BROKER_IN_USE: { status: 409, title: 'The broker still holds replicas' },
  PLAN_RUNNING: { status: 409, title: 'A rebalance is already in progress' },
  PLAN_NOT_FOUND: { status: 404, title: 'The rebalance plan does not exist' },
  MOVE_CONFLICT: { status: 409, title: 'Another replica move is in progress' },
  NOT_LEADER: { status: 421, title: 'Another broker leads this partition' },
  NO_QUORUM: { status: 503, title: 'A quorum of the replicas cannot be reached' },
  OVERLOADED: { status: 503, title: 'The component is overloaded' },
  TIMEOUT: { status: 504, title: 'The request timed out' },
  SQL_ROLE_MISSING: { status: 409, title: 'PostgreSQL has no role for queries' },
  STALE_SEQUENCE: { status: 409, title: 'A newer batch is already stored' },
  OUT_OF_ORDER: { status: 409, title: 'The previous request is not stored' },
  SOURCE_BEHIND: { status: 409, title: 'The source position is already stored' },
  JOB_NOT_DELAYED: { status: 409, title: 'The job is not delayed' },
  JOB_SHARED: { status: 409, title: 'Other groups share the delayed job' },
  JOB_DATA_NOT_FOUND: { status: 404, title: 'The data of the job is not stored' },
  JOB_LIMIT: { status: 409, title: 'The group has too many cancelled or unfinished jobs' },
  SOURCE_LIMIT: { status: 409, title: 'The partition has too many sources' },
  SCHEDULE_NOT_FOUND: { status: 404, title: 'Schedule not found' },
  SCHEDULE_LIMIT: { status: 409, title: 'Too many messages are scheduled' },
  UNSUPPORTED_VERSION: { status: 501, title: 'Not supported by this version' },
  CORRUPT_BATCH: { status: 400, title: 'The record batch is corrupt' },
  MANAGER_UNAVAILABLE: { status: 503, title: 'No manager can be reached' },
  CONNECTION_LOST: { status: 502, title: 'The connection was lost' },
  BAD_UPSTREAM_ANSWER: { status: 502, title: 'A component returned an invalid response' },
  LEASE_EXPIRED: { status: 409, title: 'The lease of a message has expired' },
  NOT_READY: { status: 503, title: 'The component is not ready' },
  SHUTTING_DOWN: { status: 503, title: 'The component is stopping' },
  MESSAGES_DAMAGED: { status: 500, title: 'Stored messages are damaged on every replica' },
  STATE_DAMAGED: { status: 500, title: 'The stored state of a partition is damaged' },
  STORAGE_FAILED: { status: 503, title: 'The storage of a component failed' },
  INTERNAL: { status: 500, title: 'Internal error' },
} as const satisfies Record<ErrorCode, { readonly status: number; readonly title: string }>

/** The body of an error response. RPC error frames carry the same JSON. */
interface FailureBody {
  readonly status: 'failure'
  readonly code: ErrorCode
  readonly message: string
  readonly component: Component
  readonly retriable: boolean
  /** `unknown` means that the request may have taken effect. */
  readonly outcome: 'no' | 'unknown'
  readonly field?: string
  /** The ack ids that were rejected. The request took effect for all other messages. */
  readonly ack_ids?: readonly string[]
  readonly cancelled?: readonly string[]
  readonly skipped?: Readonly<Record<string, number>>
  readonly progress?: object
  readonly leaderId?: number
}

/** @param component reported as the source of the error, unless the error names another one */
export function errorBody(error: BrokerError, component: Component): FailureBody {
  return {
    status: 'failure',
    code: error.code,
    message: error.message,
    component: error.component ?? component,
    retriable: error.retriable,
    outcome: error.outcome,
    ...(error.field === undefined ? {} : { field: error.field }),
    ...(error.ackIds === undefined ? {} : { ack_ids: error.ackIds }),
    ...(error.cancelled === undefined ? {} : { cancelled: error.cancelled }),
    ...(error.skipped === undefined ? {} : { skipped: error.skipped }),
    ...(error.progress === undefined ? {} : { progress: error.progress }),
    ...(error.leaderId === undefined ? {} : { leaderId: error.leaderId }),
  }
}

const COMPONENTS: ReadonlySet<unknown> = new Set([
  'load-balancer',
  'write-manager',
  'read-manager',
  'broker',
  'client',
] satisfies Component[])

/** Parses the error in another process's response. A code that this version does not know becomes INTERNAL. */
export function toBrokerError(json: unknown): BrokerError {
  const fields = (typeof json === 'object' && json !== null ? json : {}) as Record<string, unknown>
  const { code, message, component, field, leaderId, outcome } = fields
  return new BrokerError(
    isErrorCode(code) ? code : 'INTERNAL',
    typeof message === 'string' ? message : `another process failed: ${JSON.stringify(json)}`.slice(0, 500),
    {
      component: COMPONENTS.has(component) ? (component as Component) : undefined,
      field: typeof field === 'string' ? field : undefined,
      leaderId: typeof leaderId === 'number' ? leaderId : undefined,
      outcome: outcome === 'no' ? 'no' : 'unknown',
    },
  )
}

export function problemDetails(body: FailureBody, instance: string): Record<string, unknown> {
  const { status, title } = PROBLEMS[body.code]
  return {
    type: `/problems/${body.code}`,
    title,
    status,
    detail: body.message,
    instance,
    code: body.code,
    component: body.component,
    retriable: body.retriable,
    outcome: body.outcome,
    summary: ERROR_CODES[body.code].summary,
    ...(body.field === undefined ? {} : { field: body.field }),
    ...(body.ack_ids === undefined ? {} : { ack_ids: body.ack_ids }),
    ...(body.cancelled === undefined ? {} : { cancelled: body.cancelled }),
    ...(body.skipped === undefined ? {} : { skipped: body.skipped }),
    ...(body.progress === undefined ? {} : { progress: body.progress }),
  }
}
