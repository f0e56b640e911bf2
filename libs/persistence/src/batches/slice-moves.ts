import { sql, type Transaction } from 'kysely'
import { newestSlice } from './batch-slices.js'
import type { Database } from '../connection/database.js'
import { RANGE_END } from './slice-usage.js'
import type { Tables } from '../connection/tables.js'

export const PIECE_BYTES = 8 * 1024 * 1024

/** The destination of a move, and the limits of one transaction, which always moves at least one batch. */
export interface Route {
  /** Called once the partitions are locked. `undefined` cancels the move. */
  readonly destination: (transaction: Database) => Promise<number | undefined>
  readonly partitionsMax: number
  readonly batchesMax: number
  readonly bytesMax: number
}

export const TO_NEWEST: Route = {
  destination: newestSlice,
  partitionsMax: Number.MAX_SAFE_INTEGER,
  batchesMax: 5_000,
  bytesMax: PIECE_BYTES,
}

/**
 * Moves one chunk of retained batches out of an old slice in one transaction, and returns false if none were left or the
 * move was cancelled. Flushes of the partitions with batches in the old slice wait for it.
 */
export function moveChunk(db: Database, slice: number, route: Route): Promise<boolean> {
  return db.transaction().execute(async (transaction) => {
    const { rows } = await sql<{ group_id: number }>`
      SELECT group_id FROM partition_state
      WHERE group_id IN (
        SELECT group_id FROM batch_ranges AS range JOIN partition_state AS state USING (group_id)
        WHERE range.slice = ${slice} AND ${RANGE_END} > state.log_start
      )
      ORDER BY group_id LIMIT ${route.partitionsMax} FOR UPDATE`.execute(transaction)
    const target = await route.destination(transaction)
    if (target === undefined) return false
    const move = { slice, target, groupIds: rows.map((row) => row.group_id) }
    if (await moveBatches(transaction, move, route)) return true
    await finishRanges(transaction, move)
    return rows.length === route.partitionsMax
  })
}

interface Move {
  readonly slice: number
  readonly target: number
  /** The locked partitions. No others may be touched, because a flush in flight can still add one to the old slice. */
  readonly groupIds: readonly number[]
}

async function moveBatches(
  transaction: Transaction<Tables>,
  { slice, target, groupIds }: Move,
  { batchesMax, bytesMax }: Route,
): Promise<boolean> {
  const { rows } = await sql<{ group_id: number; last_base: number; ends: number }>`
    SELECT group_id, max(base_offset) AS last_base, max(last_offset) + 1 AS ends
    FROM (
      SELECT group_id, base_offset, last_offset,
        sum(octet_length(bytes)) OVER (ORDER BY group_id, base_offset) AS size_so_far,
        row_number() OVER (ORDER BY group_id, base_offset) AS position
      FROM (
        SELECT group_id, base_offset, last_offset, bytes
        FROM record_batches JOIN partition_state AS state USING (group_id)
        WHERE record_batches.slice = ${slice} AND group_id = ANY(${groupIds}::integer[]) AND last_offset >= log_start
        ORDER BY group_id, base_offset LIMIT ${batchesMax}
      ) AS candidate
    ) AS sized
    WHERE position = 1 OR size_so_far <= ${bytesMax}
    GROUP BY group_id`.execute(transaction)
  if (rows.length === 0) return false
  const moved = sql`unnest(
    ${rows.map((row) => row.group_id)}::integer[],
    ${rows.map((row) => row.last_base)}::bigint[],
    ${rows.map((row) => row.ends)}::bigint[]
  ) AS moved (group_id, last_base, ends)`
  // Updating the partition key moves the whole row, including columns that later versions add. A compressed slice
  // compresses it on arrival.
  await sql`
    UPDATE record_batches AS batch SET slice = ${target}
    FROM ${moved} JOIN partition_state AS state USING (group_id)
    WHERE batch.slice = ${slice} AND batch.group_id = moved.group_id
      AND batch.base_offset <= moved.last_base AND batch.last_offset >= state.log_start`.execute(transaction)
  // Splits a range that has been moved only in part.
  await sql`
    INSERT INTO batch_ranges (group_id, first_offset, slice)
    SELECT moved.group_id, moved.ends, ${slice}::integer
    FROM ${moved} JOIN batch_ranges AS range USING (group_id) JOIN partition_state AS state USING (group_id)
    WHERE range.slice = ${slice} AND range.first_offset < moved.ends AND ${RANGE_END} > moved.ends`.execute(
    transaction,
  )
  // The ranges of deleted messages stay, and are dropped with the slice.
  await sql`
    UPDATE batch_ranges AS range SET slice = ${target}
    FROM ${moved} JOIN partition_state AS state USING (group_id)
    WHERE range.slice = ${slice} AND range.group_id = moved.group_id AND range.first_offset < moved.ends
      AND ${RANGE_END} > state.log_start`.execute(transaction)
  await mergeRanges(
    transaction,
    target,
    rows.map((row) => row.group_id),
  )
  return true
}

/** Reassigns the ranges of retained offsets that have no batches. */
async function finishRanges(
  transaction: Transaction<Tables>,
  { slice, target, groupIds }: Move,
): Promise<void> {
  await sql`
    UPDATE batch_ranges AS range SET slice = ${target} FROM partition_state AS state
    WHERE range.slice = ${slice} AND range.group_id = state.group_id AND state.group_id = ANY(${groupIds}::integer[])
      AND ${RANGE_END} > state.log_start`.execute(transaction)
}

/** Merges adjacent ranges in a slice. Otherwise a long-lived partition would gain a range with every move. */
async function mergeRanges(
  transaction: Transaction<Tables>,
  slice: number,
  groupIds: readonly number[],
): Promise<void> {
  await sql`
    DELETE FROM batch_ranges AS range
    WHERE slice = ${slice} AND group_id = ANY(${groupIds}::integer[]) AND slice = (
      SELECT previous.slice FROM batch_ranges AS previous
      WHERE previous.group_id = range.group_id AND previous.first_offset < range.first_offset
      ORDER BY previous.first_offset DESC LIMIT 1
    )`.execute(transaction)
}
