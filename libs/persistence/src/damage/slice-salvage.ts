import { sql } from 'kysely'
import type { BatchRange } from '../batches/batch-ranges.js'
import { batchAt } from '../batches/batch-at.js'
import { attachSlice, createSliceTable, newestSlice, rangeAt, tableOf } from '../batches/batch-slices.js'
import { joinRanges } from '../batches/compacted-batches.js'
import { QUARANTINE_PREFIX, quarantinedTables } from '../batches/quarantined-slices.js'
import { isCurrent } from '../batches/replaced-ranges.js'
import type { Database } from '../connection/database.js'
import { quarantine, type ReadableRows, withReadableRows } from './quarantine.js'
import { copyReadableRows, lockTable, salvaging } from './readable-rows.js'
import { gapsIn, recordedRanges, recordRanges } from './slice-gaps.js'
import { checkRoom } from '../connection/repair-room.js'

export interface Reread {
  /** The gaps that have received batches. */
  readonly recovered: readonly BatchRange[]
  /** The gaps of the tables that had an I/O error. */
  readonly failing: readonly BatchRange[]
  /** False if no table is quarantined. */
  readonly hasTables: boolean
}

/**
 * Replaces a slice's table with a copy of its readable rows. Flushes wait meanwhile, and reads continue. The damaged table
 * is kept until its lost batches have been replaced, because its pages may hold their last copy.
 */
export async function salvageSlice(db: Database, slice: number): Promise<void> {
  const name = tableOf(slice)
  const copy = 'salvaged_batches'
  await checkRoom(db, name, 'copy')
  return salvaging(db, async (transaction) => {
    // Every writer reads the first table before it writes a batch, so the second lock causes no deadlock.
    await lockTable(transaction, 'batch_slices')
    await sql`LOCK TABLE ONLY record_batches IN EXCLUSIVE MODE`.execute(transaction)
    await createSliceTable(transaction, copy, name)
    await copyReadableRows(transaction, { from: name, to: copy })
    await sql`ALTER TABLE record_batches DETACH PARTITION ${sql.table(name)}`.execute(transaction)
    const quarantined = await quarantine(transaction, name, `${QUARANTINE_PREFIX}${slice}`)
    await sql`ALTER TABLE ${sql.table(copy)} RENAME TO ${sql.table(name)}`.execute(transaction)
    await attachSlice(transaction, slice)
    await recordRanges(transaction, quarantined.name, slice)
  })
}

/** Reads the quarantined slices again, and stores the batches that are still missing. */
export async function rereadSlices(db: Database, groupIds: ReadonlySet<number>): Promise<Reread> {
  const tables = await quarantinedTables(db)
  const recovered: BatchRange[] = []
  const failing: (readonly BatchRange[])[] = []
  for (const { name } of tables) {
    const ranges = await recordedRanges(db, name, groupIds)
    const where = sql`EXISTS (
      SELECT FROM jsonb_to_recordset(${JSON.stringify(ranges)}::jsonb) AS gap ("groupId" integer, "from" bigint, "to" bigint)
      WHERE "groupId" = group_id AND "from" <= last_offset AND base_offset < "to")`
    const readability = await salvaging(db, (transaction) =>
      withReadableRows(transaction, { name, where }, async (rows) => {
        await sql`CREATE INDEX ON ${rows.table} (group_id, last_offset)`.execute(transaction)
        const { rows: locked } = await sql<{ group_id: number }>`
          SELECT group_id FROM partition_state WHERE group_id IN (SELECT group_id FROM ${rows.table})
          ORDER BY group_id FOR UPDATE`.execute(transaction)
        const found = new Set(locked.map((row) => row.group_id))
        for (const range of ranges.filter(({ groupId }) => found.has(groupId))) {
          const gaps = await gapsIn(transaction, range)
          for (const gap of typeof gaps === 'string' ? [] : gaps)
            if (await refill(transaction, gap, rows)) recovered.push(gap)
        }
      }),
    )
    if (readability === 'failing') failing.push(ranges)
  }
  return { recovered, failing: failing.flat(), hasTables: tables.length > 0 }
}

/** Returns false if none of the rows fits into the gap. */
async function refill(
  transaction: Database,
  { groupId, from, to }: BatchRange,
  { table, columns }: ReadableRows,
): Promise<boolean> {
  // The first batch may begin before the log start offset.
  const previousLast = (await batchAt(transaction, groupId, from))?.last_offset ?? -1
  const fitting = sql`${table}
    WHERE group_id = ${groupId} AND last_offset >= ${from} AND last_offset < ${to} AND base_offset > ${previousLast}
      AND ${sql.raw(isCurrent(groupId))}`
  const { rows } = await sql<{
    first: number | null
  }>`SELECT min(base_offset) AS first FROM ${fitting}`.execute(transaction)
  const { first } = rows[0]!
  if (first === null) return false
  const range = await rangeAt(transaction, groupId, first)
  const slice = range?.slice ?? (await newestSlice(transaction))
  if (range === undefined || range.firstOffset > first || range.end < to) {
    const sliceBehind = (await rangeAt(transaction, groupId, to))?.slice ?? slice
    await joinRanges(transaction, { groupId, from: first, to, slice, sliceBehind })
  }
  const list = sql.join(columns.filter((column) => column !== 'slice').map((column) => sql.id(column)))
  const { numAffectedRows } = await sql`
    INSERT INTO record_batches (slice, ${list}) SELECT ${slice}::integer, ${list} FROM ${fitting}
    ON CONFLICT DO NOTHING`.execute(transaction)
  return numAffectedRows !== 0n
}
