import { erasedOf, type PartitionInfo } from '@sluice/metadata'
import { sql, type Transaction } from 'kysely'
import type { Tables } from '../connection/tables.js'

/** The views compute an offset's block with the same number. */
const BLOCK_OFFSETS = 1024

/** Stores the erased offsets of these partitions, and writes only the rows that differ. A partition's last version wins. */
export async function writeErased(
  transaction: Transaction<Tables>,
  partitions: readonly PartitionInfo[],
): Promise<void> {
  if (partitions.length === 0) return
  const latest = new Map(partitions.map((partition) => [partition.groupId, erasedOf(partition).runs]))
  const runs = [...latest].flatMap(([groupId, some]) => some.map((run) => [groupId, ...run]))
  const [groupIds, starts, ends, masks] = [0, 1, 2, 3].map((column) => runs.map((run) => run[column]))
  const size = sql.lit(BLOCK_OFFSETS)
  await sql`
    WITH wanted AS (
      SELECT group_id, block, greatest(first, block * ${size}) AS first_offset,
        least(next, (block + 1) * ${size}) - 1 AS last_offset, mask
      FROM unnest(${groupIds}::integer[], ${starts}::bigint[], ${ends}::bigint[], ${masks}::bigint[]) AS run (group_id, first, next, mask),
        unnest(ARRAY(SELECT generate_series(first / ${size}, (next - 1) / ${size}))) AS block
    ), stored AS (
      SELECT * FROM erased_ranges WHERE group_id = ANY(${[...latest.keys()]}::integer[])
    ), removed AS (
      DELETE FROM erased_ranges WHERE (group_id, block, first_offset) IN (
        SELECT group_id, block, first_offset FROM stored EXCEPT SELECT group_id, block, first_offset FROM wanted
      )
    )
    INSERT INTO erased_ranges SELECT * FROM wanted EXCEPT SELECT * FROM stored
    ON CONFLICT (group_id, block, first_offset) DO UPDATE SET last_offset = excluded.last_offset, mask = excluded.mask`.execute(
    transaction,
  )
}

/** Replaces the erased offsets of all partitions, unless the tables reflect a later log index. */
export async function replaceErased(
  transaction: Transaction<Tables>,
  partitions: readonly PartitionInfo[],
  appliedIndex: number,
): Promise<void> {
  const state = await transaction.selectFrom('metadata_state').select('applied_index').executeTakeFirst()
  if ((state?.applied_index ?? 0) > appliedIndex) return
  const groupIds = partitions.map(({ groupId }) => groupId)
  await sql`DELETE FROM erased_ranges WHERE group_id <> ALL(${groupIds}::integer[])`.execute(transaction)
  await writeErased(transaction, partitions)
}
