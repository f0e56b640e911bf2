import type { CaptureBounds } from './capture-bounds.js'
import type { DedupKeysDelta } from './dedup/dedup-keys.js'
import type { HeldKey } from './dedup/held-keys.js'
import type { JobTicket } from './dedup/job-tickets.js'
import type { TicketPage } from './dedup/ticket-pages.js'
import type {
  AppliedBatch,
  CursorRow,
  FencedKey,
  RowCounts,
  SequenceRow,
  SourceRow,
  StoredDedupEntries,
  TransactionsDelta,
  TransactionsSnapshot,
} from './rows.js'
import type { OffsetSpan } from './offset-span.js'
import type { OutcomeDelta } from './outcomes/outcome-window.js'
import type { RowChanges } from './tracked-rows.js'

/**
 * The parts of a partition's state, apart from its offsets and batches: each as a whole, and as the changes that one flush
 * writes. The state, the snapshot codec and each store have a record that must cover them all.
 */
interface Parts {
  cursors: { snapshot: readonly CursorRow[]; delta: readonly CursorRow[] }
  sequences: { snapshot: readonly SequenceRow[]; delta: RowChanges<bigint, SequenceRow> }
  /** Oldest first. */
  fenced: { snapshot: readonly FencedKey[]; delta: readonly FencedKey[] }
  sources: { snapshot: readonly SourceRow[]; delta: RowChanges<string, SourceRow> }
  heldKeys: { snapshot: readonly (HeldKey | JobTicket)[]; delta: RowChanges<string, HeldKey | JobTicket> }
  /** Packed, oldest first. */
  dedupKeys: { snapshot: Uint8Array; delta: DedupKeysDelta }
  transactions: { snapshot: TransactionsSnapshot; delta: TransactionsDelta }
  /** Only the database has them all. They are read for a copy of the partition, and never into its state. */
  storedTickets: { snapshot: readonly TicketPage[]; delta: readonly TicketPage[] }
  /** A delta replaces them all. */
  prioritySpans: { snapshot: readonly OffsetSpan[]; delta: readonly OffsetSpan[] }
}

export type PartName = keyof Parts
export type PartSnapshots = { readonly [Name in PartName]: Parts[Name]['snapshot'] }
export type PartDeltas = { readonly [Name in PartName]: Parts[Name]['delta'] }

/** A part in a replica's memory. */
export interface Part<Name extends PartName> {
  /** May return `undefined` if the part is empty. */
  snapshot(nextOffset: number): PartSnapshots[Name] | undefined
  /** Returns the changes since the last call, if any. */
  drain(): PartDeltas[Name] | undefined
  /**
   * Returns the hashes of the rows that every replica must have at this log index, in any order. They must not depend on
   * restarts, flushes or local expiry. The call must be fast, and later entries must not change its lazy result.
   */
  capture(bounds: CaptureBounds): Iterable<number>
  /** Recomputes the part's counters and indexes, if it has any. */
  checkConsistency?(): void
}

export interface PartitionOffsets {
  readonly appliedIndex: number
  readonly appliedTerm: number
  readonly nextOffset: number
  readonly logStart: number
  /** When the partition last appended or leased messages, in milliseconds since the epoch, if that was recorded. */
  readonly appendedAt?: number
  readonly isClosed?: boolean
}

/**
 * The changes that a range of Raft log entries made to one partition, to be written in one database transaction. An
 * unchanged part is absent.
 */
export interface PartitionDelta extends PartitionOffsets, Partial<PartDeltas> {
  readonly groupId: number
  readonly topic: string
  readonly number: number
  /** The last Raft log index that the database must have applied before these changes, or 0 for a new partition. */
  readonly previousIndex: number
  readonly batches: readonly AppliedBatch[]
  /** Each replaces all batches in its offset range, in this order. */
  readonly compacted?: readonly AppliedBatch[]
  /** Like batches, outcomes are not in a snapshot. */
  readonly outcomes?: readonly OutcomeDelta[]
  /** The encoded membership of the partition's Raft group, if it changed since the previous flush. */
  readonly configuration?: Uint8Array
  /** The expected counts after the flush. A surplus makes the store check the table's index. */
  readonly rowCounts?: RowCounts
}

/** An empty part may be absent, except for the two that every release expects. */
export interface PartitionSnapshot extends PartitionOffsets, Partial<PartSnapshots> {
  readonly cursors: PartSnapshots['cursors']
  readonly sequences: PartSnapshots['sequences']
  /** The idempotency keys of the newest batches, oldest first, for detecting retries. They are read from the batches. */
  readonly dedupEntries?: readonly StoredDedupEntries[]
  /** Set if `dedupEntries` lacks the keys of missing batches, which arrived at or before this time. */
  readonly keysMissingAt?: number
}

export function partNamesOf(parts: Readonly<Record<PartName, unknown>>): readonly PartName[] {
  return Object.keys(parts) as PartName[]
}

/** Computes a value for each entry of a record of the parts, and leaves out those that are `undefined`. */
export function mapParts<Values extends Record<PartName, unknown>>(
  parts: Readonly<Record<PartName, unknown>>,
  valueOf: <Name extends PartName>(name: Name) => Values[Name] | undefined,
): Partial<Values> {
  const values: Partial<Values> = {}
  for (const name of partNamesOf(parts)) {
    const value = valueOf(name)
    if (value !== undefined) values[name] = value
  }
  return values
}
