import type { Clock } from '@sluice/foundation'
import { readArrivals } from './batches/batch-arrivals.js'
import { batchAt } from './batches/batch-at.js'
import { setCompression } from './batches/batch-compression.js'
import { BatchRanges } from './batches/batch-ranges.js'
import { BatchReader } from './batches/batch-reader.js'
import { CopiedBatches } from './batches/copied-batches.js'
import { messageTimestamps } from './batches/message-timestamps.js'
import { HiddenBatches } from './batches/hidden-batches.js'
import { advanceJoinedTo, joinedPartsFrom, readJoinedTo } from './batches/joined-batches.js'
import { LeftoverBatches } from './batches/leftover-batches.js'
import { compactedBytes, retainedBytes, startByContent } from './batches/partition-sizes.js'
import { gapInSearch } from './batches/search-gaps.js'
import { BatchSlices } from './batches/slice-cleanup.js'
import { type OnRepaired, repairSliceList } from './batches/slice-repair.js'
import { readSparseBatches } from './batches/sparse-batches.js'
import { searchTimestamps } from './batches/timestamp-search.js'
import { type Database, ensureDatabase, openDatabase } from './connection/database.js'
import { isUnused } from './connection/unused-database.js'
import { DamageReports, DatabaseDamage } from './damage/database-damage.js'
import { ReplacedRows } from './damage/replaced-rows.js'
import { limitRepairs } from './connection/repair-room.js'
import { StateRewrites } from './damage/state-rewrites.js'
import { probeDatabase } from './database-probe.js'
import { MetadataStore } from './metadata/metadata-store.js'
import { migrate, migrateDatabase } from './migrations.js'
import { OutcomeStore } from './outcomes/outcome-store.js'
import { PartitionRemovals } from './partition-state/partition-removals.js'
import { PartitionSnapshots } from './partition-state/partition-snapshots.js'
import { PartitionStore } from './partition-state/partition-store.js'
import { TicketStore } from './partition-state/stored-tickets.js'
import { IndexOutlines } from './schedules/index-outlines.js'
import { ScheduleIndexes } from './schedules/schedule-indexes.js'
import { ScheduledMessages } from './schedules/scheduled-messages.js'
import type { BatchStore, OpenStores, Stores } from './stores.js'

interface Connections {
  readonly url: string
  readonly db: Database
  readonly reader: BatchReader
  readonly reports: DamageReports
}

export const openPostgresStores: OpenStores = async ({
  compression,
  poolMax,
  clock,
  missingBytes,
  ...given
}) => {
  const reports = new DamageReports()
  const options = { ...given, onFailure: reports.note }
  await ensureDatabase(options.url)
  await migrateDatabase({ ...options, onRepaired: reports.repaired })
  // A third of the connections is reserved for reads by lagging consumers.
  const readersMax = Math.max(1, Math.floor(poolMax / 3))
  const db = await openDatabase({ ...options, poolMax: Math.max(2, poolMax - readersMax) })
  limitRepairs(db, missingBytes)
  try {
    await new DatabaseDamage(db, reports, clock).salvageStartupTables()
    await repairSliceList(db, reports.repaired)
    const method = await setCompression(db, compression)
    const reader = new BatchReader({ ...options, poolMax: readersMax })
    return postgresStores({ url: options.url, db, reader, reports }, method, clock)
  } catch (error) {
    await db.destroy()
    throw error
  }
}

export function postgresStores(
  { url, db, reader, reports }: Connections,
  compression: string,
  clock: Clock,
): Stores {
  const outlines = new IndexOutlines(db)
  return {
    metadata: new MetadataStore(db, (repair) => reports.salvaged.push(repair)),
    partitions: new PartitionStore(db, clock, () => reports.truncated.checkReplaced(db)),
    removals: new PartitionRemovals(db),
    snapshots: new PartitionSnapshots(db, clock),
    rewrites: new StateRewrites(db, clock),
    tickets: new TicketStore(db, reader.db),
    batches: batchStore(db, reader, reports.repaired),
    outcomes: new OutcomeStore(db, reader.db),
    ranges: new BatchRanges(db),
    copied: new CopiedBatches(db),
    leftovers: new LeftoverBatches(db),
    scheduleIndexes: new ScheduleIndexes(db, outlines),
    scheduledMessages: new ScheduledMessages(db, outlines),
    damage: new DatabaseDamage(db, reports, clock),
    postgres: {
      url,
      compression,
      replaced: new ReplacedRows(db),
      openSlices: (options) => new BatchSlices(db, { ...options, onRepaired: reports.repaired }),
    },
    probe: () => probeDatabase(db),
    isUnused: () => isUnused(db),
    async repairSchema() {
      await ensureDatabase(url)
      await migrate(db)
    },
    close: () => reader.close().finally(() => db.destroy()),
  }
}

function batchStore(db: Database, reader: BatchReader, onRepaired: OnRepaired): BatchStore {
  const hidden = new HiddenBatches(db, onRepaired)
  return {
    read: (...page) => reader.read(...page),
    readSpans: (...spans) => reader.readSpans(...spans),
    readSmallBatches: (...offsets) => reader.readSmallBatches(...offsets),
    extent: (groupId) =>
      db
        .selectFrom('partition_state')
        .select([
          'log_start as logStart',
          'next_offset as nextOffset',
          'end_bytes as endBytes',
          'compacted as isCompacted',
        ])
        .where('group_id', '=', groupId)
        .executeTakeFirst(),
    async batchAt(groupId, offset) {
      const row = await batchAt(db, groupId, offset)
      return row && { baseOffset: row.base_offset, lastOffset: row.last_offset, endBytes: row.end_bytes }
    },
    readArrivals: (groupId, page) => readArrivals(db, groupId, page),
    sparseBatches: (groupId, range) => readSparseBatches(reader.db, groupId, range),
    timestampsAt: (groupId, offsets) => messageTimestamps(reader.db, groupId, offsets),
    joinedPartsFrom: (groupId, offset) => joinedPartsFrom(db, groupId, offset),
    startByContent: (groupId, limits) => startByContent(db, groupId, limits),
    searchTimestamps: (groupId, search) => searchTimestamps(db, groupId, search),
    gapInSearch: (groupId, range) => gapInSearch(db, groupId, range, onRepaired),
    recoverHidden: (groupId, offset, isFinal) => hidden.recover(groupId, offset, isFinal),
    retainedBytes: () => retainedBytes(db),
    compactedBytes: () => compactedBytes(db),
    readJoinedTo: (groupId) => readJoinedTo(db, groupId),
    advanceJoinedTo: (groupId, offset) => advanceJoinedTo(db, groupId, offset),
  }
}
