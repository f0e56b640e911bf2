/**
 * The RPC methods that brokers serve. Their numbers are part of the wire format and are never reassigned. This folder
 * has a file for each method that managers call. Responses with metadata changes are decoded in
 * `@sluice/broker-client`, and methods between brokers are defined in the broker's `copying/` and `metadata/` folders.
 */
export const RpcMethod = {
  PRODUCE: 1,
  FETCH: 2,
  OFFSETS: 3,
  SEEK: 4,
  AWAIT: 5,
  RELEASE: 6,
  RESOLVE_KEYS: 7,
  /** Like OFFSETS, and also returns the number of undelivered messages. */
  POSITION: 8,
  /** Leases messages to one worker of a consumer with per-message acknowledgement. */
  LEASE: 9,
  META_PROPOSE: 10,
  META_FOLLOW: 11,
  META_VERSION: 12,
  SETTLE: 13,
  AWAIT_LEASE: 14,
  /** Deletes the messages of a partition before an offset. */
  TRIM: 15,
  /** Reads messages from an offset, independently of any consumer. */
  READ: 16,
  /** The heartbeat of a group member. It returns the member's partitions. */
  MEMBER: 17,
  MEMBERS: 18,
  /** Checks whether FETCH or LEASE would return nothing, without delivering a message. */
  IS_EMPTY: 19,
  NODE_INFO: 20,
  NODE_JOIN: 21,
  ACTIVITY: 22,
  BROKER_STATUS: 23,
  /** A broker whose database has lost a partition or the metadata copies it from another broker's database. */
  COPY_OPEN: 24,
  COPY_READ: 25,
  META_COPY: 26,
  /** Replicas compare an offset range of a partition in their databases, and repair it from each other. */
  RANGE_DIGEST: 27,
  RANGE_READ: 28,
  RANGE_REPAIR: 29,
  /** A one-way Raft message between brokers. */
  RAFT: 30,
  /** Returns the broker's clock report. */
  CLOCK: 31,
  /** Returns the arrival times of the messages that are available to a consumer with `order: time`. */
  ARRIVALS: 32,
  /** Like LEASE, but for specific offsets. */
  LEASE_CHOSEN: 33,
  /** Like PRODUCE, but the leader may respond as soon as the batch is on its own disk. */
  PRODUCE_TO_LEADER: 34,
  /** Returns the messages that are still leased to the given requests. It can wait until they hold fewer. */
  HELD: 35,
  /** Returns the offset of the first message at or after a time. */
  TIME_OFFSET: 36,
  /** Runs a user's SQL query on the broker's database. */
  SQL: 37,
  /** Announces that the next batch contains traced messages. It stores nothing. */
  TRACED_BATCH: 40,
  /** Like LEASE, but only for messages that have exhausted their attempts. */
  LEASE_DEAD: 41,
  /** Asks one broker for the partitions that it leads in which LEASE_DEAD would return messages. */
  FIND_DEAD: 42,
  /** Redrives or discards dead letters in the partition that they came from. */
  RESOLVE_DEAD: 43,
  /** Counts the unfinished messages of a consumer by state. */
  LEASE_COUNTS: 44,
  /** Looks up hashes of dedup keys, in the format of RESOLVE_KEYS. It fences nothing. */
  FIND_DEDUP_KEYS: 50,
} as const
export type RpcMethod = (typeof RpcMethod)[keyof typeof RpcMethod]

/** The version of the RPC methods and metadata commands. A broker with another version cannot join the cluster. */
export const CLUSTER_PROTOCOL = 1
