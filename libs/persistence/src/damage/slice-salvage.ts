import { sql } from 'kysely'
import type { BatchRange } from '../batches/batch-ranges.js'
import { attachSlice, createSliceTable, tableOf } from '../batches/batch-slices.js'
import { QUARANTINE_PREFIX, quarantinedTables } from '../batches/quarantined-slices.js'
import { RANGE_END } from '../batches/slice-usage.js'
import type { Database } from '../connection/database.js'
import { copyReadableRows, lockTable, salvaging } from './readable-rows.js'

/** Per slice. The others are returned once these are filled. */
const GAPS_MAX = 1000

/**
 * Replaces a slice's table with a copy of its readable rows. Flushes wait meanwhile, and reads continue. The damaged table
 * is kept until its lost batches have been replaced, because its pages may hold their last copy.
 */
export function salvageSlice(db: Database, slice: number): Promise<void> {
  const name = tableOf(slice)
  const copy = 'salvaged_batches'
  return salvaging(db, async (transaction) => {
    // Every writer reads the first table before it writes a batch, so the second lock causes no deadlock.
    await lockTable(transaction, 'batch_slices')
    await sql`LOCK TABLE ONLY record_batches IN EXCLUSIVE MODE`.execute(transaction)
    await createSliceTable(transaction, copy, name)
    await copyReadableRows(transaction, { from: name, to: copy })
    const { rows } = await sql<{ oid: number }>`SELECT ${name}::regclass::oid AS oid`.execute(transaction)
    await sql`
      ALTER TABLE record_batches DETACH PARTITION ${sql.table(name)};
      ALTER TABLE ${sql.table(name)} SET (autovacuum_enabled = off);
      ALTER TABLE ${sql.table(name)} RENAME TO ${sql.table(`${QUARANTINE_PREFIX}${slice}_${rows[0]!.oid}`)};
      ALTER TABLE ${sql.table(copy)} RENAME TO ${sql.table(name)}`.execute(transaction)
    await attachSlice(transaction, slice)
  })
}

/** Returns the retained offsets that salvaged slices lack. Drops the damaged table of a slice that lacks none. */
export async function findGaps(db: Database): Promise<readonly BatchRange[]> {
  const gaps: BatchRange[] = []
  for (const { name, slice } of await quarantinedTables(db)) {
    const found = await gapsIn(db, slice)
    if (found.length === 0) await sql`DROP TABLE IF EXISTS ${sql.table(name)}`.execute(db)
    gaps.push(...found)
  }
  return gaps
}

async function gapsIn(db: Database, slice: number): Promise<readonly BatchRange[]> {
  const { rows } = await sql<BatchRange>`
    WITH retained AS (
      SELECT group_id, greatest(range.first_offset, state.log_start) AS begins, ${RANGE_END} AS ends
      FROM batch_ranges AS range JOIN partition_state AS state USING (group_id)
      WHERE range.slice = ${slice}
    )
    SELECT group_id AS "groupId", greatest(begins, previous_end) AS "from", base_offset AS "to"
    FROM retained CROSS JOIN LATERAL (
      SELECT base_offset, lag(last_offset + 1) OVER (ORDER BY base_offset) AS previous_end
      FROM (
        SELECT base_offset, last_offset FROM record_batches AS batch
        WHERE batch.slice = ${slice} AND batch.group_id = retained.group_id AND base_offset < ends AND last_offset >= begins
        UNION ALL SELECT ends, ends
      ) AS batch
    ) AS following
    WHERE greatest(begins, previous_end) < base_offset
    ORDER BY 1, 2 LIMIT ${GAPS_MAX}`.execute(db)
  return rows
}
