import type { Clock } from '@sluice/foundation'
import type { ArrivalsPage, BatchArrival } from './batches/batch-arrivals.js'
import type { Compression } from './batches/batch-compression.js'
import type { BatchRanges } from './batches/batch-ranges.js'
import type { BatchReader } from './batches/batch-reader.js'
import type { CopiedBatches } from './batches/copied-batches.js'
import type { HiddenBatches } from './batches/hidden-batches.js'
import type { StoredPart } from './batches/joined-batches.js'
import type { LeftoverBatches } from './batches/leftover-batches.js'
import type { SearchedRange } from './batches/search-gaps.js'
import type { BatchSlices, SliceOptions } from './batches/slice-cleanup.js'
import type { SparsePage } from './batches/sparse-batches.js'
import type { SearchStep, TimestampSearch } from './batches/timestamp-search.js'
import type { DatabaseOptions } from './connection/database.js'
import type { DatabaseDamage } from './damage/database-damage.js'
import type { ReplacedRows } from './damage/replaced-rows.js'
import type { StateRewrites } from './damage/state-rewrites.js'
import type { DatabaseProbe } from './database-probe.js'
import type { MetadataStore } from './metadata/metadata-store.js'
import type { OutcomeStore } from './outcomes/outcome-store.js'
import type { PartitionRemovals } from './partition-state/partition-removals.js'
import type { PartitionSnapshots } from './partition-state/partition-snapshots.js'
import type { PartitionStore } from './partition-state/partition-store.js'
import type { TicketStore } from './partition-state/stored-tickets.js'
import type { ScheduleIndexes } from './schedules/schedule-indexes.js'
import type { ScheduledMessages } from './schedules/scheduled-messages.js'
import type { MissingBytes } from './connection/repair-room.js'

/** Omits private fields, which would prevent a second implementation. */
type Public<T> = Pick<T, keyof T>

/** Everything that a running broker does with its database. The PostgreSQL implementation documents each method. */
export interface Stores {
  readonly metadata: Public<MetadataStore>
  readonly partitions: Public<PartitionStore>
  readonly removals: Public<PartitionRemovals>
  readonly snapshots: Public<PartitionSnapshots>
  readonly rewrites: Public<StateRewrites>
  readonly tickets: Public<TicketStore>
  readonly batches: BatchStore
  readonly outcomes: Public<OutcomeStore>
  readonly ranges: Public<BatchRanges>
  readonly copied: Omit<Public<CopiedBatches>, 'remove' | 'removeBefore'>
  readonly leftovers: Public<LeftoverBatches>
  readonly scheduleIndexes: Public<ScheduleIndexes>
  readonly scheduledMessages: Public<ScheduledMessages>
  readonly damage: Omit<Public<DatabaseDamage>, 'salvageStartupTables'>
  /** Absent from the in-memory stores of a simulation. */
  readonly postgres?: PostgresFeatures
  probe(): Promise<DatabaseProbe>
  isUnused(): Promise<boolean>
  /** Recreates the database and its tables if they are missing. */
  repairSchema(): Promise<void>
  close(): Promise<void>
}

/** Queries on the record batches that flushes have stored. */
export interface BatchStore extends Pick<BatchReader, 'read' | 'readSpans' | 'readSmallBatches'> {
  /** Returns `undefined` if the partition is not stored. */
  extent(groupId: number): Promise<PartitionExtent | undefined>
  batchAt(groupId: number, offset: number): Promise<BatchExtent | undefined>
  readArrivals(groupId: number, page: ArrivalsPage): Promise<readonly BatchArrival[]>
  sparseBatches(groupId: number, range: { readonly from: number; readonly to: number }): Promise<SparsePage>
  /** See `messageTimestamps`. */
  timestampsAt(groupId: number, offsets: readonly number[]): Promise<ReadonlyMap<number, number | null>>
  joinedPartsFrom(groupId: number, offset: number): Promise<readonly StoredPart[]>
  startByContent(
    groupId: number,
    limits: { readonly bytes?: number; readonly messages?: number },
  ): Promise<number>
  searchTimestamps(groupId: number, search: TimestampSearch): Promise<SearchStep>
  gapInSearch(groupId: number, range: SearchedRange): Promise<number | undefined>
  readonly recoverHidden: HiddenBatches['recover']
  retainedBytes(): Promise<ReadonlyMap<number, number>>
  compactedBytes(): Promise<ReadonlyMap<number, number>>
  readJoinedTo(groupId: number): Promise<number>
  advanceJoinedTo(groupId: number, offset: number): Promise<void>
}

export interface PartitionExtent {
  readonly logStart: number
  readonly nextOffset: number
  /** The total bytes ever appended. */
  readonly endBytes: number
  readonly isCompacted: boolean
}

interface BatchExtent {
  readonly baseOffset: number
  readonly lastOffset: number
  /** The partition's total bytes up to and including this batch. */
  readonly endBytes: number
}

export type Slices = Public<BatchSlices>

interface PostgresFeatures {
  /** Users' SQL queries open their own connections. */
  readonly url: string
  /** The compression method that the server uses. */
  readonly compression: string
  readonly replaced: Public<ReplacedRows>
  openSlices(options?: SliceOptions): Slices
}

interface StoresOptions extends DatabaseOptions {
  readonly compression: Compression
  /** The cluster time. The database server's own clock may be wrong. */
  readonly clock: Clock
  /** The disk budget of repairs. Defaults to no limit. */
  readonly missingBytes?: MissingBytes
}

/** Opens a broker's database, which it creates and migrates if necessary. @throws DatabaseError */
export type OpenStores = (options: StoresOptions) => Promise<Stores>
