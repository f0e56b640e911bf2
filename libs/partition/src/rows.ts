import type { DedupEntry } from '@sluice/domain'
import type { DedupKeysDelta } from './dedup/dedup-keys.js'
import type { Lease } from './consumer/lease.js'

/** A lease in the storage format of feature level 4. */
interface StoredLease {
  /** When the lease or backoff expires on the leader's clock, in milliseconds since the epoch. */
  readonly until: number
  /** Number of times that the messages have been delivered. */
  readonly deliveries: number
  /** The times of the most recent deliveries, oldest first. */
  readonly deliveredAt: readonly number[]
  /** The error message of the last nack. */
  readonly error?: string
  /**
   * The key hash, for a consumer with key order. The messages wait until all earlier messages of the key are finished.
   * Absent if they have no key, or the consumer does not use key order.
   */
  readonly key?: number
}

/** A record of one delivery to a consumer, so that a retry of the request gets the same messages. */
export interface CursorDelivery {
  /** The id that the caller chose for the request: 16 bytes as 32 hex digits. */
  readonly requestId: string
  readonly from: number
  /** The offset after the last delivered message. */
  readonly to: number
  /** Number of messages before `from` that were deleted before the consumer read them. */
  readonly skipped?: number
  /**
   * The number of the request attempt that responds to the client. Later attempts have higher numbers. Only this
   * attempt or a later one may requeue the delivery. If absent, the delivery can never be requeued.
   * Databases and snapshots store it under this name.
   */
  readonly holder?: number
  /** Set if the messages were requeued. They are delivered before those at the cursor. */
  readonly released?: true
  /** Only with `released`. The messages are not redelivered until this lease expires. */
  readonly lease?: StoredLease
}

/** A consumer's position in one partition. A row with cursor 0 and no deliveries is not stored. */
export interface CursorRow {
  readonly consumerId: number
  /** The first offset that has never been delivered. Requeued messages lie before it, and are delivered first. */
  readonly cursor: number
  /** A limited number of recent deliveries, oldest first, and the requeued ranges. */
  readonly grants: readonly CursorDelivery[]
  /** From feature level 5 on: in a snapshot, all of the consumer's leases, and in a delta, the changed ones. */
  readonly leases?: readonly Lease[]
  /** In a delta: the first offsets of the leases to delete before `leases` are written. */
  readonly removedLeases?: readonly number[] | 'all'
}

/** One batch producer's sequence state in one partition, for duplicate suppression. */
export interface SequenceRow {
  readonly producerId: bigint
  readonly epoch: number
  /** Sequence number of the last record in the newest batch. */
  readonly lastSequence: number
  /** A limited number of recent batches, oldest first. */
  readonly batches: readonly {
    readonly sequence: number
    readonly count: number
    readonly baseOffset: number
  }[]
  /** When the newest batch arrived, in milliseconds since the epoch. The longest-idle producer is evicted first. */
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

/** An applied batch, which may or may not be flushed. */
export interface AppliedBatch extends Omit<StoredBatch, 'bytes'> {
  readonly sizeBytes: number
  /** `undefined` once the batch is paged out. Its bytes then stay in the Raft log at `index` until they are flushed. */
  bytes: Uint8Array | undefined
}

/** An applied batch whose bytes are currently in memory. Check again after an `await`, since it can be paged out. */
export type ResidentBatch = AppliedBatch & StoredBatch

export function resident(batch: StoredBatch): ResidentBatch {
  return { ...batch, sizeBytes: batch.bytes.length }
}

/** The changes that a range of applied entries made to one partition, to be written in one transaction. */
export interface PartitionDelta {
  readonly groupId: number
  readonly topic: string
  readonly number: number
  /** The applied index that the database must have before this delta, or 0 for a new partition. */
  readonly previousIndex: number
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** The time of the newest append or lease in milliseconds since the epoch, if any entry has recorded one. */
  readonly appendedAt?: number
  /** True if the partition no longer accepts messages. */
  readonly isClosed?: boolean
  readonly batches: readonly AppliedBatch[]
  /** Compacted batches, if any. Each replaces all batches in its offset range, in this order. */
  readonly compacted?: readonly AppliedBatch[]
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  readonly expiredSequences: readonly bigint[]
  /** Absent if the dedup keys did not change. */
  readonly dedupKeys?: DedupKeysDelta
  /** The newly fenced idempotency keys, if any. */
  readonly fenced?: readonly FencedKey[]
  /** The encoded Raft configuration, if these entries changed it. */
  readonly configuration?: Uint8Array
}

/** The stored state from which a partition starts. */
export interface PartitionSnapshot {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** The time of the newest append or lease in milliseconds since the epoch, if known. */
  readonly appendedAt?: number
  /** True if the partition no longer accepts messages. */
  readonly isClosed?: boolean
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  /** The idempotency keys of the newest batches, oldest first, for detecting retries. */
  readonly dedupEntries?: readonly StoredDedupEntries[]
  /** The packed dedup keys, oldest first. */
  readonly dedupKeys?: Uint8Array
  /** The fenced idempotency keys, oldest first. */
  readonly fenced?: readonly FencedKey[]
}

/** An idempotency key under which no message was stored, and none may be stored later. */
export interface FencedKey {
  readonly id: string
  /** The partition's end offset when the key was fenced, which orders the key relative to stored messages. */
  readonly end: number
}

/** The idempotency keys of one stored batch, and the messages that each covers. */
export interface StoredDedupEntries {
  readonly baseOffset: number
  readonly entries: readonly DedupEntry[]
}
