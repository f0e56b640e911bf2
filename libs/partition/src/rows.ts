import type { DedupEntry, SourcePosition } from '@sluice/domain'
import type { LastAck, Lease } from './consumer/lease.js'
import type { OutcomePage } from './consumer/outcome-line.js'
import type { OutcomeSummary } from './outcomes/outcome-log.js'
import type { GrantedLease } from './stored/granted-lease.js'
import type { RowChanges } from './tracked-rows.js'

/** The offsets [from, to) that a request received, so that its retry gets the same messages. */
export interface CursorDelivery {
  /** 32 hex digits. */
  readonly requestId: string
  readonly from: number
  readonly to: number
  /** Number of messages before `from` that were deleted before the consumer read them. */
  readonly skipped?: number
  /** The attempt that sends the messages to the client. Only it or a later one may requeue them; if absent, none may. */
  readonly holder?: number
  /** Set until the response is confirmed as sent. It implies `holder`, and the delivery is never evicted meanwhile. */
  readonly pending?: true
  /** Set if the messages were requeued. */
  readonly released?: true
  /** Implies `released`. */
  readonly lease?: GrantedLease
}

/**
 * A consumer's state in one partition, which is not stored while it is blank. Databases and snapshots hold it as JSON,
 * so `grants` (deliveries), `holder` (attempt) and `released` (requeued) keep their stored names.
 */
export interface CursorRow {
  readonly consumerId: number
  /** The first offset that has never been delivered. Requeued messages lie before it, and are delivered first. */
  readonly cursor: number
  /** The pending and the most recent deliveries, oldest first, and the requeued ranges. */
  readonly grants: readonly CursorDelivery[]
  /** All leases in a snapshot, and only the changed ones in a flush. */
  readonly leases?: readonly Lease[]
  readonly lastAcked?: LastAck
  /** See `OutcomeLog`. Absent if the consumer keeps no outcomes. */
  readonly knownFrom?: number
  readonly outcomeLog?: OutcomeSummary
  /**
   * The cancelled offsets and the failure marks if there is an `outcomeLog`, and otherwise the outcomes: all pages in a snapshot, and the changed
   * ones in a flush. `removedLeases: 'all'` also deletes the stored pages.
   */
  readonly outcomes?: readonly OutcomePage[]
  /** In a flush to the database: the first offsets of the stored leases to delete before `leases` are written. */
  readonly removedLeases?: readonly number[] | 'all'
}

export interface SequenceRow {
  readonly producerId: bigint
  readonly epoch: number
  /** Sequence number of the last record in the newest batch. */
  readonly lastSequence: number
  /** The most recent batches, oldest first, for recognising a retry. */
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
  /** The sender of the newest batch, if that is an authenticated Kafka client. */
  readonly principal?: string
}

/** The newest batch that a partition has stored from an ordered source. It never expires; only an operator removes it. */
export interface SourceRow extends SourcePosition {
  readonly baseOffset: number
}

/** Identifies a Kafka transaction. `number` increases with each transaction of a producer id, also across epochs. */
export interface TransactionRef {
  readonly producerId: bigint
  readonly epoch: number
  readonly number: number
}

export type TransactionOutcome = 'commit' | 'abort'

export interface TransactionStart extends TransactionRef {
  readonly transactionalId: string
  /** On the coordinator's clock, in milliseconds since the epoch. */
  readonly startedAt: number
  readonly timeoutMs: number
  /** The only principal that may write in the transaction. Absent if the client has not authenticated. */
  readonly principal?: string | undefined
}

export interface OpenTransaction extends TransactionStart {
  /** `undefined` until the transaction has a batch in this partition. */
  readonly firstOffset: number | undefined
}

/** A producer's latest transaction. An ended one is kept to recognise late entries and fenced producers. */
export type TransactionRow =
  | (OpenTransaction & { readonly isOpen: true })
  | (TransactionRef & {
      readonly isOpen: false
      /** Orders the partition's ended transactions. The lowest is evicted first. */
      readonly endOrder: number
      readonly principal?: string | undefined
    })

/** The producer's batches in this range are aborted. Ranges of different producers can overlap. */
export interface AbortedRange {
  readonly producerId: bigint
  /** Unique within a partition. */
  readonly firstOffset: number
  /** The partition's last offset at the time of the abort. */
  readonly lastOffset: number
}

export interface TransactionsSnapshot {
  readonly producers: readonly TransactionRow[]
  readonly aborted: readonly AbortedRange[]
  /** The offset after the last aborted range that retention has dropped, or 0. Earlier messages may be aborted. */
  readonly droppedEnd: number
  /** Every aborted batch before this offset has been replaced, and the ranges that end before it are gone. Absent if 0. */
  readonly removedEnd?: number
}

export interface TransactionsDelta extends RowChanges<bigint, TransactionRow> {
  /** The new ranges. Stored ranges that end before `droppedEnd` or `removedEnd` must be deleted. */
  readonly aborted: readonly AbortedRange[]
  readonly droppedEnd: number
  readonly removedEnd?: number
  /** The last stable offset, or `undefined` if that is the partition's end offset. */
  readonly firstOpenOffset: number | undefined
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

/** An applied batch, which may not be flushed yet. */
export interface AppliedBatch extends Omit<StoredBatch, 'bytes'> {
  readonly sizeBytes: number
  /** `undefined` once paged out. The bytes then stay in the Raft log at `index` until they are flushed. */
  bytes: Uint8Array | undefined
}

/** Check again after an `await`, because the bytes can be evicted. */
export type ResidentBatch = AppliedBatch & StoredBatch

export function resident(batch: StoredBatch): ResidentBatch {
  return { ...batch, sizeBytes: batch.bytes.length }
}

/** An idempotency key under which no message was stored, and none may be stored later. */
export interface FencedKey {
  readonly id: string
  /** The partition's end offset when the key was fenced, which orders it relative to stored messages. */
  readonly end: number
}

export interface StoredDedupEntries {
  readonly baseOffset: number
  readonly entries: readonly DedupEntry[]
}

/** By table name. */
export type RowCounts = Readonly<Record<string, number>>
