/**
 * Calls between managers and brokers; numbers are on the wire and never change their meaning. This folder has a file for
 * each call that managers make. Those whose answers are changes of the metadata are read in `@sluice/broker-client`, and those
 * that only brokers make to each other are in the broker's `copying/` and `metadata/`.
 */
export const RpcMethod = {
  PRODUCE: 1,
  FETCH: 2,
  OFFSETS: 3,
  SEEK: 4,
  AWAIT: 5,
  RELEASE: 6,
  RESOLVE_KEYS: 7,
  /** OFFSETS, and how many messages the consumer has not been given. */
  POSITION: 8,
  /** For consumers that acknowledge each message: gives some to one reader, until it has settled them. */
  LEASE: 9,
  META_PROPOSE: 10,
  META_FOLLOW: 11,
  META_VERSION: 12,
  SETTLE: 13,
  AWAIT_LEASE: 14,
  /** Deletes the messages of a partition before an offset. */
  TRIM: 15,
  /** Messages from an offset on, for whoever reads them. */
  READ: 16,
  /** A member of a group shows itself, and is told which partitions it reads. */
  MEMBER: 17,
  MEMBERS: 18,
  /** Whether FETCH or LEASE would give a consumer nothing; it takes nothing. */
  IS_EMPTY: 19,
  NODE_INFO: 20,
  NODE_JOIN: 21,
  ACTIVITY: 22,
  BROKER_STATUS: 23,
  /** A broker copies a partition out of another's database, or the metadata, when its own has lost it. */
  COPY_OPEN: 24,
  COPY_READ: 25,
  META_COPY: 26,
  /** Replicas compare what their databases have of a range of a partition, and take it from each other. */
  RANGE_DIGEST: 27,
  RANGE_READ: 28,
  RANGE_REPAIR: 29,
  /** A one-way message between brokers; its content is Raft's. */
  RAFT: 30,
  /** What a broker says of its clock. */
  CLOCK: 31,
  /** For consumers that are given messages in the order of time: when those came that it can be given. */
  ARRIVALS: 32,
  /** LEASE of certain messages. */
  LEASE_CHOSEN: 33,
  /** PRODUCE that may be answered as soon as the leader has the batch on its own disk. */
  PRODUCE_TO_LEADER: 34,
  /** Which messages some calls have; it may wait until they have fewer. */
  HELD: 35,
  /** Where the first message of a time or later is. */
  TIME_OFFSET: 36,
  /** A query of a user for the database of the broker. */
  SQL: 37,
  /** The next batch has messages that are traced; nothing is stored by it. */
  TRACED_BATCH: 40,
  /** LEASE of only those messages whose attempts are used up. */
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

/** Of the calls and of the metadata's commands: a broker of another one cannot be added. */
export const CLUSTER_PROTOCOL = 1
