/**
 * All error codes that a client can receive. Codes are public API, and are never renamed or reused.
 * `retriable` means that the same request may succeed later, or on another node.
 */
export const ERROR_CODES = {
  INVALID_REQUEST: { retriable: false, summary: 'a request field is missing, unknown or invalid' },
  MALFORMED_JSON: { retriable: false, summary: 'the request body is not valid JSON or not valid UTF-8' },
  UNSUPPORTED_MEDIA_TYPE: {
    retriable: false,
    summary: 'the request body is not application/json, or uses an unsupported charset or content encoding',
  },
  PAYLOAD_TOO_LARGE: { retriable: false, summary: 'the request body exceeds the size limit' },
  HEADERS_TOO_LARGE: { retriable: false, summary: 'the request headers and path together exceed 16 KiB' },
  REQUEST_TIMEOUT: {
    retriable: true,
    summary: 'the client stalled while sending the request, or took more than five minutes to send it',
  },
  MESSAGE_TOO_LARGE: { retriable: false, summary: 'a message exceeds the size limit' },
  ROUTE_NOT_FOUND: { retriable: false, summary: 'the API has no endpoint at this path' },
  METHOD_NOT_ALLOWED: {
    retriable: false,
    summary: 'the path does not support this HTTP method; the Allow header lists the supported methods',
  },
  UNAUTHENTICATED: {
    retriable: false,
    summary: 'access control is enabled, and the request has no valid access key',
  },
  FORBIDDEN: { retriable: false, summary: 'the access key does not permit this request' },
  ORIGIN_NOT_ALLOWED: {
    retriable: false,
    summary: 'a web page sent the request, and SLUICE_ALLOWED_ORIGINS does not list its origin',
  },
  HOST_NOT_ALLOWED: {
    retriable: false,
    summary:
      'the cluster listens on loopback without access control, and SLUICE_ALLOWED_HOSTS does not list the name in the Host header',
  },
  RATE_LIMITED: {
    retriable: true,
    summary:
      'the access key has exceeded its request rate limit; the Retry-After header says how long to wait',
  },
  ACCESS_CONTROL_OFF: {
    retriable: false,
    summary:
      'access control is disabled, and creating the first access key would lock out all clients that have no key',
  },
  ACCESS_KEY_NOT_FOUND: { retriable: false, summary: 'no access key has this id' },
  ACCESS_KEY_LIMIT: {
    retriable: false,
    summary: 'the cluster has reached its maximum number of access keys',
  },
  LAST_ACCESS_KEY: {
    retriable: false,
    summary: 'removing the last access key would leave the cluster open to everyone',
  },
  TOPIC_NOT_FOUND: { retriable: false, summary: 'the topic does not exist' },
  TOPIC_EXISTS: { retriable: false, summary: 'a topic with this name already exists' },
  PARTITION_NOT_FOUND: { retriable: false, summary: 'the topic has no such partition' },
  PARTITION_CLOSED: { retriable: false, summary: 'the partition is closed and no longer accepts messages' },
  PARTITION_LIMIT: {
    retriable: false,
    summary: 'the topic or the cluster has reached its maximum number of partitions',
  },
  PRODUCER_NOT_FOUND: { retriable: false, summary: 'no producer has this id' },
  PRODUCER_TOPIC_MISMATCH: { retriable: false, summary: 'the producer is registered for another topic' },
  CONSUMER_NOT_FOUND: { retriable: false, summary: 'no consumer has this id' },
  CONSUMER_TOPIC_MISMATCH: { retriable: false, summary: 'the consumer is registered for another topic' },
  REGISTRATION_LIMIT: {
    retriable: false,
    summary: 'the cluster has reached its maximum number of producers and consumers',
  },
  GROUP_LIMIT: { retriable: false, summary: 'the cluster has reached its maximum number of consumer groups' },
  GROUP_NOT_FOUND: { retriable: false, summary: 'no consumer group has this name' },
  GROUP_NOT_EMPTY: {
    retriable: false,
    summary:
      'a Kafka group has members, so it cannot be moved or deleted; the group to start from has running jobs; or the group to delete has active members, or jobs that its replacement left behind',
  },
  GROUP_MISMATCH: {
    retriable: false,
    summary: 'the request conflicts with a setting of the consumer group that cannot be changed',
  },
  START_REQUIRED: {
    retriable: false,
    summary:
      'the name of a new group belongs to a replaced, a forcibly deleted or a Kafka group, so it needs a start position',
  },
  TRANSACTION_NOT_FOUND: {
    retriable: false,
    summary: 'no Kafka producer has used this transactional id, or it has expired',
  },
  TRANSACTION_NOT_OPEN: {
    retriable: false,
    summary: 'the Kafka transaction is already decided or has not begun, so it cannot be aborted',
  },
  TRANSACTION_UNFINISHED: {
    retriable: false,
    summary: 'the transactional id has an unfinished Kafka transaction, so it cannot be freed',
  },
  NO_MESSAGES: {
    retriable: true,
    summary: 'no partition has a message for this consumer, or the consumer is paused',
  },
  OFFSET_OUT_OF_RANGE: {
    retriable: false,
    summary:
      'the offset does not exist in the partition, or its message was deleted before the consumer read it',
  },
  BROKER_NOT_FOUND: { retriable: false, summary: 'no broker has this id' },
  BROKER_EXISTS: { retriable: false, summary: 'the broker is already a member of the cluster' },
  BROKER_UNREACHABLE: { retriable: true, summary: 'the broker does not respond at its address' },
  BROKER_REFUSED: { retriable: false, summary: 'the process at this address cannot join the cluster' },
  BROKER_FENCED: {
    retriable: false,
    summary: 'a forced recovery removed this broker; it can rejoin only with an empty data directory',
  },
  CLUSTER_SECRET_REQUIRED: {
    retriable: false,
    summary: 'this request requires the cluster secret',
  },
  RECOVERY_REFUSED: {
    retriable: false,
    summary:
      'the forced recovery is not possible, or the cluster no longer matches its plan; nothing was changed',
  },
  NOT_ENOUGH_BROKERS: {
    retriable: true,
    summary:
      'fewer brokers are available than the replication factor requires; brokers that are dead, in maintenance or being removed do not count',
  },
  LAST_BROKER: { retriable: false, summary: 'the last broker of a cluster cannot be removed' },
  BROKER_IN_USE: { retriable: true, summary: 'the broker still holds replicas' },
  PLAN_RUNNING: { retriable: true, summary: 'an earlier rebalance plan is still moving replicas' },
  PLAN_NOT_FOUND: { retriable: false, summary: 'no rebalance plan exists, or none is running' },
  MOVE_CONFLICT: { retriable: true, summary: 'another change to these replicas is in progress' },
  NOT_LEADER: { retriable: true, summary: 'another broker leads this partition' },
  NO_QUORUM: { retriable: true, summary: 'a majority of the replicas cannot be reached' },
  OVERLOADED: { retriable: true, summary: 'a capacity limit has been reached; retry with backoff' },
  TIMEOUT: { retriable: true, summary: 'the request timed out, and may or may not have taken effect' },
  SQL_ROLE_MISSING: {
    retriable: false,
    summary:
      'the PostgreSQL role that runs SQL queries does not exist or cannot log in; the error message says what an administrator must do',
  },
  STALE_SEQUENCE: {
    retriable: false,
    summary: 'the sequence number of the batch is older than that of a batch already stored',
  },
  OUT_OF_ORDER: {
    retriable: false,
    summary: 'the produce request that `after` names is not known to be stored; resend without `after`',
  },
  SOURCE_BEHIND: {
    retriable: false,
    summary:
      'the partition has stored a higher position of this source, or other messages at the same position',
  },
  JOB_NOT_DELAYED: {
    retriable: false,
    summary: 'the job has become due, was cancelled or replaced, or does not exist; check its status',
  },
  JOB_SHARED: {
    retriable: false,
    summary: "the topic's other groups share the delayed message; set `for_all_groups`",
  },
  JOB_DATA_NOT_FOUND: {
    retriable: false,
    summary: 'the job does not exist, is still in the outbox, or its message was deleted',
  },
  JOB_LIMIT: {
    retriable: false,
    summary:
      'a group has reached its limit of cancelled or unfinished jobs in a partition; let its workers catch up',
  },
  SOURCE_LIMIT: {
    retriable: false,
    summary: 'the partition has reached its maximum number of sources; delete those that are no longer used',
  },
  SCHEDULE_NOT_FOUND: { retriable: false, summary: 'the topic has no schedule with this id' },
  SCHEDULE_LIMIT: {
    retriable: false,
    summary: 'the topic has reached its maximum number of delayed messages and schedules',
  },
  UNSUPPORTED_VERSION: {
    retriable: false,
    summary: 'the request requires a newer version of a component, or a higher cluster feature level',
  },
  CORRUPT_BATCH: { retriable: false, summary: 'a record batch is malformed or fails its checksum' },
  MANAGER_UNAVAILABLE: {
    retriable: true,
    summary: 'no read manager or write manager is available to handle this request',
  },
  CONNECTION_LOST: {
    retriable: true,
    summary: 'the connection was lost, and the request may or may not have taken effect',
  },
  BAD_UPSTREAM_ANSWER: {
    retriable: true,
    summary: 'an upstream component returned an invalid response',
  },
  LEASE_EXPIRED: {
    retriable: false,
    summary:
      'the lease on a message has expired, so the message can be redelivered to another worker; the error names the affected messages',
  },
  NOT_READY: {
    retriable: true,
    summary: 'the component is not ready to serve requests; the error message says what it is waiting for',
  },
  SHUTTING_DOWN: { retriable: true, summary: 'the component is shutting down' },
  MESSAGES_DAMAGED: {
    retriable: false,
    summary:
      'stored messages are damaged, and no replica has an intact copy; the error names their offsets and the command that skips them',
  },
  STATE_DAMAGED: {
    retriable: false,
    summary:
      "a partition's stored state, such as its leases, is damaged, and it has no other replica; the error names the remedies",
  },
  STORAGE_FAILED: { retriable: true, summary: 'the disk or the database of the component failed' },
  INTERNAL: {
    retriable: false,
    summary: 'an unexpected error occurred in the component; see its log for details',
  },
} as const satisfies Record<string, { retriable: boolean; summary: string }>

export type ErrorCode = keyof typeof ERROR_CODES

export type Component = 'load-balancer' | 'write-manager' | 'read-manager' | 'broker' | 'client'

interface BrokerErrorDetails {
  /** The process that detected the error. Defaults to the process that sends the response. */
  readonly component?: Component | undefined
  /** The invalid request field, spelt as in the request. */
  readonly field?: string | undefined
  /** For LEASE_EXPIRED: the ack ids of the messages whose leases were lost. The request succeeded for all others. */
  readonly ackIds?: readonly string[] | undefined
  /** For LEASE_EXPIRED: those of `ackIds` whose leases were extended, but whose jobs are cancelled. */
  readonly cancelled?: readonly string[] | undefined
  /** For NO_MESSAGES: the number of messages per partition that were deleted before the consumer received them. */
  readonly skipped?: Readonly<Record<string, number>> | undefined
  /** For a bulk operation that may have changed jobs: the counts of its finished steps, and the cursor after them. */
  readonly progress?: object | undefined
  /** For NOT_LEADER: the id of the broker that leads the partition. */
  readonly leaderId?: number | undefined
  /** Whether the failed request took effect: `no` guarantees that nothing changed, `unknown` means that it may have. */
  readonly outcome?: 'no' | 'unknown' | undefined
  readonly cause?: unknown
}

/** An error that can be returned to a client. Callers should branch on `code` and `retriable`, never on the message. */
export class BrokerError extends Error {
  override readonly name = 'BrokerError'
  readonly code: ErrorCode
  readonly component: Component | undefined
  readonly field: string | undefined
  readonly ackIds: readonly string[] | undefined
  readonly cancelled: readonly string[] | undefined
  readonly skipped: Readonly<Record<string, number>> | undefined
  readonly progress: object | undefined
  readonly leaderId: number | undefined
  readonly outcome: 'no' | 'unknown'

  constructor(code: ErrorCode, message: string, details: BrokerErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.component = details.component
    this.field = details.field
    this.ackIds = details.ackIds
    this.cancelled = details.cancelled
    this.skipped = details.skipped
    this.progress = details.progress
    this.leaderId = details.leaderId
    this.outcome = details.outcome ?? (code === 'TIMEOUT' || code === 'CONNECTION_LOST' ? 'unknown' : 'no')
  }

  get retriable(): boolean {
    return ERROR_CODES[this.code].retriable
  }
}

/** A process of a newer version may send unknown codes. */
export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === 'string' && Object.hasOwn(ERROR_CODES, value)
}
