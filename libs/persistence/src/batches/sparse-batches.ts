import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { rangeAt } from './batch-slices.js'
import { ofGroup } from './rechecked.js'
import { isCurrent } from './replaced-ranges.js'

/** A page ends after this many batches, or once their lists of offsets have this size. */
export const SPARSE_PAGE = { batchesMax: 4096, bytesMax: 64 * 1024 } as const

/** A batch from which compaction or retention has removed messages. */
interface SparseBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  /** The distances of the remaining messages from the base offset, in ascending order. */
  readonly offsetDeltas: readonly number[]
}

export interface SparsePage {
  readonly batches: readonly SparseBatch[]
  /** The offset at which the next page begins. It is the range's `from` if no batch is stored there. */
  readonly to: number
}

type Row = Omit<SparseBatch, 'offsetDeltas'> & { readonly offsetDeltas: number[] | null }

/** Finds the sparse batches in the first part of [from, to), within one slice. It reads no message. */
export async function readSparseBatches(
  db: Database,
  groupId: number,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<SparsePage> {
  const range = await rangeAt(db, groupId, from)
  if (range === undefined) return { batches: [], to: from }
  const batches = sql`record_batches WHERE ${ofGroup(groupId)} AND slice = ${range.slice}`
  // The first and the last batch are returned in any case, because they tell which offsets the page covers.
  const { rows } = await sql<Row>`
    WITH listed AS (
      SELECT base_offset, last_offset, offset_deltas
      FROM ${batches} AND last_offset >= ${from} AND base_offset < ${Math.min(to, range.end)}
        AND base_offset >= (SELECT coalesce(max(base_offset), 0) FROM ${batches} AND base_offset <= ${from})
        AND ${sql.raw(isCurrent(groupId))}
      ORDER BY base_offset LIMIT ${SPARSE_PAGE.batchesMax}
    ), page AS (
      SELECT * FROM (
        SELECT *, sum(pg_column_size(offset_deltas))
          OVER (ORDER BY base_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier_bytes
        FROM listed
      ) AS sized WHERE coalesce(earlier_bytes, 0) < ${SPARSE_PAGE.bytesMax}
    )
    SELECT base_offset AS "baseOffset", last_offset AS "lastOffset", offset_deltas AS "offsetDeltas" FROM page
    WHERE offset_deltas IS NOT NULL
      OR base_offset IN ((SELECT min(base_offset) FROM page), (SELECT max(base_offset) FROM page))
    ORDER BY base_offset`.execute(db)
  if ((rows[0]?.baseOffset ?? Infinity) <= from)
    return {
      batches: rows.flatMap(({ offsetDeltas, ...row }) => (offsetDeltas ? { ...row, offsetDeltas } : [])),
      to: rows.at(-1)!.lastOffset + 1,
    }
  // The batches may have moved to another slice between the queries.
  const hasMoved = (await rangeAt(db, groupId, from))?.slice !== range.slice
  return hasMoved ? readSparseBatches(db, groupId, { from, to }) : { batches: [], to: from }
}
