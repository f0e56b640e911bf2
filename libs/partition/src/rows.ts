import type { DedupEntry } from '@sluice/domain'
import type { DedupKeysDelta } from './dedup/dedup-keys.js'
import type { SourceRow, SourcesDelta } from './dedup/source-positions.js'
import type { LastAck, Lease } from './consumer/lease.js'

/**
 * A message lease in the older storage format, which is used while the cluster's feature level (the version of its
 * storage formats) is 4.
 */
interface StoredLease {
  /** When the lease or backoff expires on the leader's clock, in milliseconds since the epoch. */
  readonly until: number
  /** Number of times that the messages have been delivered. */
  readonly deliveries: number
  /** The times of the messages' most recent deliveries, oldest first, in milliseconds since the epoch. */
  readonly deliveredAt: readonly number[]
  /** The error message of the last nack. */
  readonly error?: string
  /**
   * The hash of the messages' key, for a consumer that is ordered by key. The messages wait until all earlier messages
   * of the key are finished. Absent if they have no key, or the consumer is not ordered by key.
   */
  readonly key?: number
}

/** A record of the offset range that one consume request received, so that a retry of it gets the same messages. */
export interface CursorDelivery {
  /** The id that the caller chose for the request: 16 bytes as 32 hex digits. */
  readonly requestId: string
  readonly from: number
  /** The offset after the last delivered message. */
  readonly to: number
  /** Number of messages before `from` that were deleted before the consumer read them. */
  readonly skipped?: number
  /**
   * Identifies which attempt of the consume request (the first try or a retry) sends the messages to the client. Later
   * attempts have higher numbers. Only this attempt or a later one may requeue the messages. If this field is absent,
   * the messages can never be requeued. Databases and snapshots store it under the name `holder`.
   */
  readonly holder?: number
  /** Set if the messages were requeued. They are redelivered before any message that has never been delivered. */
  readonly released?: true
  /**
   * The messages' lease, in the older storage format (cluster feature level 4). That format stores leased messages as a
   * requeued range that is not redelivered until the lease expires, so this field is present only if `released` is set.
   */
  readonly lease?: StoredLease
}

/**
 * A consumer's offset and recent deliveries in one partition. It is not stored while the offset is 0 and there are no
 * deliveries.
 */
export interface CursorRow {
  readonly consumerId: number
  /** The first offset that has never been delivered. Requeued messages lie before it, and are delivered first. */
  readonly cursor: number
  /** The offset ranges that the most recent consume requests received, oldest first, and the requeued ranges. */
  readonly grants: readonly CursorDelivery[]
  /**
   * The consumer's leases: all of them in a snapshot, and only the changed ones in a flush to the database. Used only
   * once the cluster's feature level (the version of its storage formats) is 5 or higher.
   */
  readonly leases?: readonly Lease[]
  readonly lastAcked?: LastAck
  /** In a flush to the database: the first offsets of the stored leases to delete before `leases` are written. */
  readonly removedLeases?: readonly number[] | 'all'
}

/** The sequence numbers of one idempotent producer in one partition, for duplicate suppression. */
export interface SequenceRow {
  readonly producerId: bigint
  readonly epoch: number
  /** Sequence number of the last record in the newest batch. */
  readonly lastSequence: number
  /** The producer's most recent batches, oldest first, for recognising a retried batch. */
  readonly batches: readonly {
    readonly sequence: number
    readonly count: number
    readonly baseOffset: number
  }[]
  /**
   * When the producer's newest batch arrived, in milliseconds since the epoch. The longest-idle producer is evicted
   * first.
   */
  readonly at: number
}

/** A record batch as it is stored, with its offsets and leader epoch filled in. */
export interface StoredBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly term: number
  readonly index: number
  /** The batch's largest timestamp, or its arrival time if that timestamp is implausible. See `timeOfBatch`. */
  readonly maxTimestamp: number
  readonly bytes: Uint8Array
}

/** A record batch whose Raft log entry has been applied. It may or may not be flushed to the database yet. */
export interface AppliedBatch extends Omit<StoredBatch, 'bytes'> {
  readonly sizeBytes: number
  /**
   * The batch's bytes, or `undefined` once they are dropped from memory. They then stay in the Raft log at `index`
   * until they are flushed to the database.
   */
  bytes: Uint8Array | undefined
}

/** A record batch whose bytes are currently in memory. Check again after an `await`, since they can be evicted. */
export type ResidentBatch = AppliedBatch & StoredBatch

export function resident(batch: StoredBatch): ResidentBatch {
  return { ...batch, sizeBytes: batch.bytes.length }
}

/** The changes that a range of Raft log entries made to one partition, to be written in one database transaction. */
export interface PartitionDelta {
  readonly groupId: number
  readonly topic: string
  readonly number: number
  /** The last Raft log index that the database must have applied before these changes, or 0 for a new partition. */
  readonly previousIndex: number
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** When the partition last appended or leased messages, in milliseconds since the epoch, if that was recorded. */
  readonly appendedAt?: number
  /** True if the partition no longer accepts messages. */
  readonly isClosed?: boolean
  readonly batches: readonly AppliedBatch[]
  /** Compacted batches, if any. Each replaces all batches in its offset range, in this order. */
  readonly compacted?: readonly AppliedBatch[]
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  readonly expiredSequences: readonly bigint[]
  /** The dedup keys that the partition added and expired. Absent if there are none. */
  readonly dedupKeys?: DedupKeysDelta
  /** The source positions that changed. Absent if there are none. */
  readonly sources?: SourcesDelta
  /** The idempotency keys that were newly blocked (fenced), so that no message can be stored under them, if any. */
  readonly fenced?: readonly FencedKey[]
  /** The encoded membership of the partition's Raft group, if it changed since the previous flush. */
  readonly configuration?: Uint8Array
}

/** The stored state from which a partition starts. */
export interface PartitionSnapshot {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** When the partition last appended or leased messages, in milliseconds since the epoch, if known. */
  readonly appendedAt?: number
  /** True if the partition no longer accepts messages. */
  readonly isClosed?: boolean
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  /** The idempotency keys of the newest batches, oldest first, for detecting retries. */
  readonly dedupEntries?: readonly StoredDedupEntries[]
  /** The partition's unexpired dedup keys, serialised and oldest first. */
  readonly dedupKeys?: Uint8Array
  /** The newest batch of each ordered source. Absent if there is none. */
  readonly sources?: readonly SourceRow[]
  /** The blocked (fenced) idempotency keys, under which no message may be stored, oldest first. */
  readonly fenced?: readonly FencedKey[]
}

/** An idempotency key under which no message was stored, and none may be stored later. */
export interface FencedKey {
  readonly id: string
  /** The partition's end offset when the idempotency key was blocked, which orders it relative to stored messages. */
  readonly end: number
}

/** The idempotency keys of one stored batch, and the messages that each covers. */
export interface StoredDedupEntries {
  readonly baseOffset: number
  readonly entries: readonly DedupEntry[]
}
