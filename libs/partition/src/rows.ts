import type { DedupEntry } from '@sluice/domain'
import type { DedupKeysDelta } from './dedup-keys.js'
import type { Lease } from './leases/lease.js'

/** A lease as feature level 4 stores it. */
interface StoredLease {
  /** Nobody else is given them before this time, of the leader's clock. Milliseconds since 1970. */
  readonly until: number
  /** How often they were delivered. */
  readonly deliveries: number
  /** When, oldest first; the newest ones only. */
  readonly deliveredAt: readonly number[]
  /** What the last reader that gave them back said about it. */
  readonly error?: string
  /**
   * For consumers that are given the messages of a key one after the other: a hash of it. The messages wait until all
   * earlier ones of the key are done. Absent: the messages have no key, or the consumer does not ask for an order.
   */
  readonly key?: number
}

/** What a consumer was given and when it asked, so that the same request again gets the same messages. */
export interface CursorGrant {
  /** 16 bytes as 32 hex digits, chosen by the caller. */
  readonly requestId: string
  readonly from: number
  /** One past the last message granted. */
  readonly to: number
  /** Messages before `from` that the consumer will never get: deleted before it read them. */
  readonly skipped?: number
  /**
   * Who answers the caller: one try of one call, later tries with larger numbers. Only the holder may say
   * that the messages reached nobody. Absent: the messages are never released.
   */
  readonly holder?: number
  /** Released: whoever asks next is given these messages before those at the cursor. */
  readonly released?: true
  /** With `released`: the messages are given to others only when the lease has ended. */
  readonly lease?: StoredLease
}

/** A consumer's position in one partition. One at 0 without grants says nothing, and is not stored. */
export interface CursorRow {
  readonly consumerId: number
  /** Everything from here on was never granted. What was released is below, and is to be delivered first. */
  readonly cursor: number
  /** The newest grants, oldest first, and those that were released; bounded. */
  readonly grants: readonly CursorGrant[]
  /** From feature level 5 on: all leases of the consumer in a snapshot, and those that changed in a delta. */
  readonly leases?: readonly Lease[]
  /** In a delta: the first offsets of the leases to delete before `leases` are written. */
  readonly removedLeases?: readonly number[] | 'all'
}

/** What one batch producer has stored in one partition, for duplicate suppression. */
export interface SequenceRow {
  readonly producerId: bigint
  readonly epoch: number
  /** Sequence of the last record of the newest batch. */
  readonly lastSequence: number
  /** The newest batches, oldest first; bounded. */
  readonly batches: readonly {
    readonly sequence: number
    readonly count: number
    readonly baseOffset: number
  }[]
  /** When the newest batch arrived; decides who is forgotten first. Milliseconds since 1970. */
  readonly at: number
}

/** One record batch as it is stored: offsets and leader epoch are filled in. */
export interface StoredBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly term: number
  readonly index: number
  /** Its largest timestamp, or when it arrived if that cannot be right: see `timeOfBatch`. Milliseconds since 1970. */
  readonly maxTimestamp: number
  readonly bytes: Uint8Array
}

/** A batch that is applied, whether the database has it or not. */
export interface AppliedBatch extends Omit<StoredBatch, 'bytes'> {
  readonly sizeBytes: number
  /** Absent once the memory was needed: then they are in the log, at `index`, until the database has them. */
  bytes: Uint8Array | undefined
}

/** One whose bytes are in memory at this moment; who keeps it asks again. */
export type ResidentBatch = AppliedBatch & StoredBatch

export function resident(batch: StoredBatch): ResidentBatch {
  return { ...batch, sizeBytes: batch.bytes.length }
}

/** What a range of applied entries changed in one partition, to be written in one transaction. */
export interface PartitionDelta {
  readonly groupId: number
  readonly topic: string
  readonly number: number
  /** The applied index the database must hold before this delta; 0 for a new partition. */
  readonly previousIndex: number
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** When the newest batch was appended, or the newest lease given; absent when none of it says so. Milliseconds since 1970. */
  readonly appendedAt?: number
  /** It takes no messages any more. */
  readonly isClosed?: boolean
  readonly batches: readonly AppliedBatch[]
  /** What compaction left: each takes the place of all that have its offsets, in this order. Absent when there is none. */
  readonly compacted?: readonly AppliedBatch[]
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  readonly expiredSequences: readonly bigint[]
  /** Absent when they did not change. */
  readonly dedupKeys?: DedupKeysDelta
  /** Absent when nothing was fenced. */
  readonly fenced?: readonly FencedKey[]
  /** The Raft configuration that came with it, encoded; absent when it brought none. */
  readonly configuration?: Uint8Array
}

/** What a partition starts from after a restart. */
export interface PartitionSnapshot {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** When the newest batch was appended, or the newest lease given; absent when that is not known. Milliseconds since 1970. */
  readonly appendedAt?: number
  /** It takes no messages any more. */
  readonly isClosed?: boolean
  readonly cursors: readonly CursorRow[]
  readonly sequences: readonly SequenceRow[]
  /** The newest batches whose messages can be recognised when they are sent again, oldest first. */
  readonly dedupEntries?: readonly StoredDedupEntries[]
  /** Packed, oldest first. */
  readonly dedupKeys?: Uint8Array
  /** Oldest first. */
  readonly fenced?: readonly FencedKey[]
}

/** An idempotency key under which nothing was stored, and nothing ever will be. */
export interface FencedKey {
  readonly id: string
  /** Where the partition ended at that moment: it tells which of its messages are older. */
  readonly end: number
}

/** What of a stored batch was sent under which id. */
export interface StoredDedupEntries {
  readonly baseOffset: number
  readonly entries: readonly DedupEntry[]
}
