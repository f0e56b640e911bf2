import { BLOCK_OFFSETS, PACKED_ROWS_MIN } from './inbox-packing-schema.js'
import type { SqlSession } from './sql-session.js'
import { hasSqlState } from './sql-state.js'

/** The next worker that starts continues with the rest. */
const BLOCKS_MAX = 100_000

/**
 * Packs the rows that an older schema has left, with one transaction per block. It includes idle partitions and deleted
 * groups, which no merge reaches.
 */
export async function sweepInbox(pool: SqlSession, signal: AbortSignal): Promise<void> {
  const json = await pool.select(
    `SELECT json_agg(json_build_array(stream::text, block)) FROM (
      SELECT stream, lower(offsets) / ${BLOCK_OFFSETS} AS block FROM sluice.inbox WHERE stream >= 0 GROUP BY 1, 2
      HAVING count(*) >= ${PACKED_ROWS_MIN} AND count(*) > count(DISTINCT log_epoch) LIMIT ${BLOCKS_MAX}
    ) AS crowded`,
  )
  for (const [stream, block] of JSON.parse(json ?? '[]') as [string, number][]) {
    if (signal.aborted) return
    await pool.select(`sluice.inbox_pack(${stream}, ${block})`).catch((error: unknown) => {
      // Above `READ COMMITTED`, this means that another worker has just merged the block.
      if (!hasSqlState(error, '40001')) throw error
    })
  }
}
