import { sql } from 'kysely'
import { ATTACHED_SLICES, tableOf } from '../batches/batch-slices.js'
import { isLeftover } from '../batches/leftover-batches.js'
import { type OnRepaired, reindexSlice, repairRanges } from '../batches/slice-repair.js'
import type { Database } from '../connection/database.js'
import { isRestoring } from '../connection/restoring-index.js'
import { inspectTable } from './small-tables.js'
import { checkRoom } from '../connection/repair-room.js'

export interface SliceInspection {
  readonly damage: readonly string[]
  readonly nextSlice?: number | undefined
}

/**
 * Looks for the replaced or moved batches that an outdated page has brought back, and deletes them. The broker's reads
 * ignore them, but SQL queries do not. The slice need not exist.
 */
export async function inspectSlice(
  db: Database,
  slice: number,
  onRepaired: OnRepaired,
): Promise<SliceInspection> {
  const table = tableOf(slice)
  let damage = await inspectTable(db, table)
  if (damage.length === 0 && (await hasStrayBatches(db, slice))) {
    await checkRoom(db, table, 'reindex')
    await reindexSlice(db, slice)
    await repairRanges(db, slice, onRepaired)
    if (!(await hasStrayBatches(db, slice))) onRepaired(table)
    damage = [`the table ${table} is damaged: it has batches that were replaced or moved`]
  }
  const { rows } = await sql<{ next: number | null }>`
    SELECT min(slice) AS next FROM (${sql.raw(ATTACHED_SLICES)}) AS attached WHERE slice > ${slice}`.execute(
    db,
  )
  return { damage, nextSlice: rows[0]!.next ?? undefined }
}

/** Returns true if retained batches overlap, or belong in another slice. */
async function hasStrayBatches(db: Database, slice: number): Promise<boolean> {
  const { rows } = await sql<{ applied_index: number }>`
    SELECT DISTINCT applied_index
    FROM (
      SELECT group_id, base_offset, last_offset, lead(base_offset) OVER (PARTITION BY group_id ORDER BY base_offset) AS following
      FROM record_batches WHERE slice = ${slice}
    ) AS batch JOIN partition_state USING (group_id)
    WHERE last_offset >= log_start AND last_offset < next_offset AND CASE
      WHEN following <= last_offset OR ${slice} <> (
        SELECT slice FROM batch_ranges WHERE group_id = batch.group_id AND first_offset <= base_offset
        ORDER BY first_offset DESC LIMIT 1
      ) THEN NOT ${isLeftover(sql`batch.group_id`, slice)}
    END`.execute(db)
  return rows.some((row) => !isRestoring(row.applied_index))
}
