import { BATCH_HEADER_BYTES } from '@sluice/domain'
import { sql } from 'kysely'
import { QUARANTINED, REPLACED_PREFIX, tablesWithPrefix } from '../batches/quarantined-slices.js'
import type { Database } from '../connection/database.js'
import { isRestoring } from '../connection/restoring-index.js'
import { inspectSnapshot } from '../metadata/metadata-snapshots.js'
import { BOOKKEEPING, isProven } from '../proofs/proven-tables.js'
import { incompleteScopes, scopesWithLostProofs } from '../proofs/row-proofs.js'

/** Describes what a copy of the tables lacks. Call it in the copy's transaction. The schema may be that of any release. */
export async function damageOfCopy(snapshot: Database): Promise<readonly string[]> {
  // The copy reads no index, and a restore rebuilds them.
  await sql`
    SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off;
    SET LOCAL jit = off`.execute(snapshot)
  const quarantined = await tablesWithPrefix(snapshot, QUARANTINED)
  return [
    ...(await missingOffsets(snapshot)),
    ...(await outdatedBatches(snapshot)),
    ...(await incompleteTables(snapshot)).map((table) => `lost or altered rows of ${table}`),
    ...quarantined
      .filter((table) => !table.startsWith(REPLACED_PREFIX))
      .map((table) => `the unreadable rows of ${table}`),
  ]
}

async function missingOffsets(snapshot: Database): Promise<readonly string[]> {
  const { rows } = await sql<{ name: string; appliedIndex: number; first: number; count: number }>`
    SELECT topic || '.' || number AS name, applied_index AS "appliedIndex",
      min(gap_start) AS first, sum(base_offset - gap_start)::bigint AS count
    FROM (
      SELECT group_id, base_offset, max(last_offset + 1) OVER (
        PARTITION BY group_id ORDER BY base_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING
      ) AS previous_end
      FROM (
        SELECT group_id, base_offset, last_offset FROM record_batches
        UNION ALL SELECT group_id, next_offset, next_offset FROM partition_state
      ) AS stored
    ) AS batch
    JOIN partition_state USING (group_id), greatest(previous_end, log_start) AS gap_start
    WHERE gap_start < base_offset AND base_offset <= next_offset
    GROUP BY 1, 2 ORDER BY 1`.execute(snapshot)
  return rows
    .filter(({ appliedIndex }) => !isRestoring(appliedIndex))
    .map(({ name, first, count }) => `${count} of the offsets of ${name}, starting at ${first}`)
}

/** Finds the batches that an older copy of a page has brought back. It avoids `is_replaced`, which reads an index. */
async function outdatedBatches(snapshot: Database): Promise<readonly string[]> {
  const recorded = await sql`SELECT WHERE to_regclass('replaced_ranges') IS NOT NULL`.execute(snapshot)
  const ranges = sql`
    UNION ALL SELECT group_id, last_offset, NULL, NULL, NULL, ARRAY[last_offset, first_offset, raft_index]
    FROM replaced_ranges WHERE checksum = range_checksum(group_id, first_offset, last_offset, raft_index)`
  const { rows } = await sql<{ name: string; appliedIndex: number; first: number; count: number }>`
    SELECT topic || '.' || number AS name, applied_index AS "appliedIndex", min(base_offset) AS first, count(*) AS count
    FROM (
      SELECT *, min(range) OVER (PARTITION BY group_id ORDER BY base_offset DESC) AS next_range
      FROM (
        SELECT group_id, base_offset, batch.slice,
          CASE WHEN octet_length(bytes) > ${BATCH_HEADER_BYTES} THEN raft_index END AS raft_index,
          max(last_offset) OVER (
            PARTITION BY group_id, batch.slice ORDER BY base_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING
          ) AS previous_last,
          NULL::bigint[] AS range
        FROM record_batches AS batch JOIN partition_state USING (group_id)
        WHERE last_offset >= log_start AND base_offset < next_offset
        ${recorded.rows.length > 0 ? ranges : sql``}
      ) AS stored
    ) AS batch
    JOIN partition_state USING (group_id)
    WHERE CASE
      WHEN base_offset <= previous_last
        OR (base_offset >= next_range[2] AND next_range[3] BETWEEN raft_index + 1 AND applied_index)
      -- Other slices may still have the batches of an earlier replica.
      THEN batch.slice = (
        SELECT slice FROM batch_ranges
        WHERE group_id = batch.group_id AND first_offset <= greatest(base_offset, log_start)
        ORDER BY first_offset DESC LIMIT 1
      ) END
    GROUP BY 1, 2 ORDER BY 1`.execute(snapshot)
  return rows
    .filter(({ appliedIndex }) => !isRestoring(appliedIndex))
    .map(
      ({ name, first, count }) =>
        `a single current version of ${count} of the batches of ${name}, starting at offset ${first}`,
    )
}

async function incompleteTables(snapshot: Database): Promise<readonly string[]> {
  const { rows } = await sql<{ name: string }>`
    SELECT typname::text AS name FROM pg_proc JOIN pg_type ON pg_type.oid = proargtypes[0]
    WHERE proname = 'row_hash' AND pronamespace = current_schema::regnamespace ORDER BY 1`.execute(snapshot)
  // Versions before 0.7.0 have no proofs.
  if (rows.length === 0) return []
  const tables: string[] = []
  for (const table of rows.map(({ name }) => name).filter(isProven))
    // A broker fetches the outcomes of an unfinished replica copy again.
    if (
      table !== 'copied_outcomes' &&
      !(table in BOOKKEEPING) &&
      (await incompleteScopes(snapshot, table)).length > 0
    )
      tables.push(table)
  if ((await scopesWithLostProofs(snapshot, 'partition_state')).length > 0) tables.push('row_proofs')
  const { damagedTable } = await inspectSnapshot(snapshot)
  return damagedTable === undefined ? tables : [...tables, damagedTable]
}
