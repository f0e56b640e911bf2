import type { RecordPositions } from '@sluice/domain'
import type { IndexedMessage, LoggedOutcome, PartitionDelta, StoredBatch } from '@sluice/partition'
import type { Selectable } from 'kysely'
import type { RunningTotals } from '../../batches/batch-rows.js'
import type { Tables } from '../../connection/tables.js'
import type { StoredMetadata } from '../../metadata/metadata-snapshots.js'
import type { OutcomeRange } from '../../outcomes/outcome-store.js'
import { PART_TABLES } from '../../partition-state/stored-parts.js'
import type { Proof } from '../../proofs/tally.js'
import type { ScheduleIndexState } from '../../schedules/index-state.js'

/** Plain data, which only a `Transaction` changes. Unless stated otherwise, the keys are Raft group ids. */
export interface MemoryTables {
  readonly partitions: ReadonlyMap<number, PartitionRows>
  /** In offset order. They outlive their partition, as leftovers. */
  readonly batches: ReadonlyMap<number, readonly BatchRow[]>
  readonly copied: ReadonlyMap<number, readonly StoredBatch[]>
  /** Then by consumer id and offset. */
  readonly outcomes: ReadonlyMap<number, ReadonlyMap<number, ReadonlyMap<number, LoggedOutcome>>>
  readonly copiedOutcomes: ReadonlyMap<number, ReadonlyMap<number, StagedOutcomes>>
  readonly leftovers: ReadonlyMap<number, true>
  /** The partitions that have lost batches to a salvage. */
  readonly quarantined: ReadonlyMap<number, readonly BatchRow[]>
  readonly removed: ReadonlyMap<number, true>
  readonly droppedInMove: ReadonlyMap<number, number>
  readonly schedules: ReadonlyMap<number, ScheduleRows>
  readonly metadata: MetadataRows
  /** See `noteTampering`. */
  readonly proofDifferences: readonly Proof[]
}

interface StagedOutcomes {
  readonly range: OutcomeRange
  readonly outcomes: readonly LoggedOutcome[]
}

/** Stored on a page that may fail its checksum. */
export interface Paged {
  readonly isUnreadable?: boolean
}

export interface BatchRow
  extends Paged, StoredBatch, RunningTotals, Pick<RecordPositions, 'timestampDeltas'> {
  readonly baseTimestamp: number
  readonly offsetDeltas: readonly number[] | undefined
  readonly runs: Buffer | null
  readonly isJoined: boolean
}

type Json = string

export interface PartitionRows extends Paged {
  readonly state: Readonly<Selectable<Tables['partition_state']>>
  /** The rows of the state's parts, by table name. */
  readonly parts: Readonly<Record<string, ReadonlyMap<unknown, unknown>>>
  /** The cursors that salvages could not read. */
  readonly quarantined: readonly QuarantinedCursors[]
}

interface QuarantinedCursors extends Paged {
  readonly cursors: ReadonlyMap<unknown, unknown>
}

export interface ScheduleRows {
  readonly topic: string
  readonly state: ScheduleIndexState
  /** Sorted by due time and sequence number. */
  readonly messages: readonly IndexedMessage[]
  readonly byName: ReadonlyMap<string, IndexedMessage>
}

/** The parts of the metadata tables that a broker or a check reads, or that can violate a constraint. */
interface MetadataRows extends Paged {
  readonly appliedIndex: number
  readonly snapshot: (Omit<StoredMetadata, 'state'> & { readonly pieces: readonly Json[] }) | undefined
  /** By broker id. */
  readonly brokers: ReadonlyMap<number, true>
  readonly topics: ReadonlyMap<string, true>
  /** The topic of each client, by its id. */
  readonly producers: ReadonlyMap<number, string>
  readonly consumers: ReadonlyMap<number, string>
  /** The topic and number of each partition, which are unique. */
  readonly partitions: ReadonlyMap<number, string>
}

export function emptyTables(): MemoryTables {
  return {
    partitions: new Map(),
    batches: new Map(),
    copied: new Map(),
    outcomes: new Map(),
    copiedOutcomes: new Map(),
    leftovers: new Map(),
    quarantined: new Map(),
    removed: new Map(),
    droppedInMove: new Map(),
    schedules: new Map(),
    metadata: emptyMetadata(),
    proofDifferences: [],
  }
}

export function emptyMetadata(): MetadataRows {
  return {
    isUnreadable: false,
    appliedIndex: 0,
    snapshot: undefined,
    brokers: new Map(),
    topics: new Map(),
    producers: new Map(),
    consumers: new Map(),
    partitions: new Map(),
  }
}

export function emptyPartition(
  { groupId, topic, number }: Pick<PartitionDelta, 'groupId' | 'topic' | 'number'>,
  state: Partial<PartitionRows['state']> = {},
): PartitionRows {
  return {
    state: {
      group_id: groupId,
      topic,
      number,
      applied_index: 0,
      applied_term: 0,
      next_offset: 0,
      log_start: 0,
      closed: false,
      appended_at: 0,
      latest_timestamp: null,
      end_bytes: 0,
      compacted: false,
      joined_to: 0,
      stable_offset: null,
      dropped_aborts_end: null,
      removed_aborts_end: 0,
      replaced_index: 0,
      slice: null,
      configuration: null,
      log_configuration: null,
      ...state,
    },
    parts: Object.fromEntries(PART_TABLES.map((table) => [table, new Map()])),
    quarantined: [],
  }
}

/** A deep copy that shares bytes, because stored bytes never change. */
export function copyOf<T>(value: T): T {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (Array.isArray(value)) return value.map(copyOf) as T
  if (value instanceof Map)
    return new Map(Array.from(value as Map<unknown, unknown>, ([key, row]) => [key, copyOf(row)])) as T
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, copyOf(field)])) as T
}

export function inKeyOrder<K extends number | bigint | string, V>(table: ReadonlyMap<K, V>): [K, V][] {
  return [...table].sort(([a], [b]) => (a < b ? -1 : 1))
}
