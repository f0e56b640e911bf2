import { sql } from 'kysely'
import { ARRIVAL, arrivalOf, type StoredArrival } from './batch-arrivals.js'
import type { Database } from '../connection/database.js'
import { ROW_BYTES } from './slice-shares.js'

const SAMPLE_SIZE = 64
/** Only the start of a batch is compressed. This is several times the window of pglz. */
const PREFIX_BYTES = 16 * 1024

export interface SampledBatch {
  readonly topic: string
  /** The fraction of the slice's retained bytes that this batch represents. The weights add up to 1. */
  readonly weight: number
  /** The fraction of the batch's row that compression would save. */
  readonly saving: number
  /** Milliseconds since the epoch. */
  readonly arrivedAt: number
  /** What the partition has received since. */
  readonly laterBytes: number
  readonly laterMessages: number
}

type Row = Omit<SampledBatch, 'arrivedAt'> & StoredArrival

/** Samples a slice's retained batches at equal distances in bytes, and lets PostgreSQL try to compress them. */
export function sampleSlice(db: Database, slice: number): Promise<readonly SampledBatch[]> {
  return db.transaction().execute(async (transaction) => {
    const chosen = await chooseBatches(transaction, slice)
    const batches = sql`unnest(
      ${chosen.map((row) => row.group_id)}::integer[],
      ${chosen.map((row) => row.base_offset)}::bigint[],
      ${chosen.map((row) => row.weight)}::float8[]
    ) AS chosen (group_id, base_offset, weight)
    JOIN record_batches AS batch USING (group_id, base_offset)`
    await sql`
      INSERT INTO compressing_batches (group_id, slice, base_offset, last_offset, term, raft_index, base_timestamp,
        max_timestamp, latest_timestamp, end_bytes, bytes, timestamp_deltas, key_starts, key_lengths, value_starts, value_lengths)
      SELECT group_id, slice, base_offset, last_offset, 0, 0, 0, 0, 0, 0, substring(bytes FOR ${PREFIX_BYTES}),
        timestamp_deltas[:1], key_starts[:1], key_lengths[:1], value_starts[:1], value_lengths[:1]
      FROM ${batches} WHERE slice = ${slice}`.execute(transaction)
    const { rows } = await sql<Row>`
      WITH tried AS (
        DELETE FROM compressing_batches
        RETURNING group_id, base_offset, pg_column_size(bytes)::float8 / octet_length(bytes) AS ratio
      )
      SELECT topic, weight, ${ARRIVAL},
        greatest(0, pg_column_size(bytes) - ratio * octet_length(bytes)) / (${ROW_BYTES})
          * (pg_column_compression(bytes) IS NULL)::integer AS saving,
        state.end_bytes - batch.end_bytes AS "laterBytes", next_offset - last_offset - 1 AS "laterMessages"
      FROM ${batches} JOIN tried USING (group_id, base_offset) JOIN partition_state AS state USING (group_id)
      WHERE batch.slice = ${slice}`.execute(transaction)
    return rows.map((row) => ({ ...row, arrivedAt: arrivalOf(row) }))
  })
}

interface Chosen {
  readonly group_id: number
  readonly base_offset: number
  readonly weight: number
}

/** Reads the sizes of the batches, but not their bytes. */
async function chooseBatches(db: Database, slice: number): Promise<readonly Chosen[]> {
  const { rows } = await sql<Chosen>`
    SELECT group_id, base_offset, points::float8 / ${SAMPLE_SIZE} AS weight
    FROM (
      SELECT group_id, base_offset,
        ${SAMPLE_SIZE} * so_far / total - ${SAMPLE_SIZE} * (so_far - row_bytes) / total AS points
      FROM (
        SELECT group_id, base_offset, row_bytes,
          sum(row_bytes) OVER (ORDER BY group_id, base_offset) AS so_far, sum(row_bytes) OVER () AS total
        FROM (
          SELECT group_id, base_offset, last_offset, ${ROW_BYTES} AS row_bytes FROM record_batches WHERE slice = ${slice} OFFSET 0
        ) AS batch
        JOIN partition_state USING (group_id) WHERE last_offset >= log_start
      ) AS sized
    ) AS placed
    WHERE points > 0`.execute(db)
  return rows
}
