import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import type { SliceUsage } from './slice-usage.js'

/** A row's header, fixed-size columns and index entries. */
const ROW_OVERHEAD_BYTES = 250
/** The metadata pages and partly filled last pages of a slice's tables and indexes. */
const SLICE_OVERHEAD_BYTES = 128 * 1024
/** If nothing is deleted from a slice that still receives batches, it is measured only when it has grown by this factor. */
const GROWTH_FACTOR = 1.25

/** `pg_column_size` does not read out-of-line values. */
export const ROW_BYTES = sql`${sql.lit(ROW_OVERHEAD_BYTES)} + pg_column_size(bytes) + pg_column_size(timestamp_deltas)
  + pg_column_size(key_starts) + pg_column_size(key_lengths)
  + pg_column_size(value_starts) + pg_column_size(value_lengths)
  + coalesce(pg_column_size(runs), 0) + coalesce(pg_column_size(offset_deltas), 0) + coalesce(pg_column_size(keys), 0)`

export interface SliceShare {
  readonly slice: number
  /** Size on disk, including indexes and dead rows. */
  readonly sizeBytes: number
  /** The fraction of that size that retained batches use. Unused page space can make it as low as 0.8 in a full slice. */
  readonly share: number
  /** The highest share ever measured. */
  readonly peakShare: number
  /** Changes whenever messages are deleted from the slice. */
  readonly fingerprint: string
  /** 0 if the stored measurement was still valid. */
  readonly scannedRows: number
}

type Shares = Pick<SliceShare, 'share' | 'peakShare'>

/** Returns how much of a slice's disk space is retained. It scans the slice only if that has changed. */
export async function shareOf(db: Database, usage: SliceUsage, isOpen: boolean): Promise<SliceShare> {
  const { slice, size, kept, groups } = usage
  const { rows } = await sql<Shares & { sizeBytes: number; compacted: number; fingerprint: string | null }>`
    SELECT retained_share AS share, peak_share AS "peakShare", fingerprint, compacted_bytes AS compacted,
      pg_total_relation_size(('record_batches_' || slice)::regclass) AS "sizeBytes"
    FROM batch_slices WHERE slice = ${slice}`.execute(db)
  const { compacted, ...stored } = rows[0]!
  const { sizeBytes } = stored
  const sizeClass = Math.floor(Math.log(sizeBytes) / Math.log(GROWTH_FACTOR))
  const fingerprint = [size - kept, compacted, groups, sizeClass, isOpen ? 'newest' : size].join(' ')
  if (fingerprint === stored.fingerprint) return { ...stored, slice, fingerprint, scannedRows: 0 }

  const { scannedRows, rowBytes, retainedBytes } = await scan(db, slice)
  const share = retainedBytes / Math.max(rowBytes, sizeBytes - SLICE_OVERHEAD_BYTES, 1)
  // An open slice sets no peak, because its share also falls when rows arrive that fill their pages less well.
  const updated = await sql<Shares>`
    UPDATE batch_slices SET retained_share = ${share}, fingerprint = ${fingerprint},
      peak_share = greatest(peak_share, ${isOpen ? 0 : share})
    WHERE slice = ${slice}
    RETURNING retained_share AS share, peak_share AS "peakShare"`.execute(db)
  return { ...updated.rows[0]!, slice, sizeBytes, fingerprint, scannedRows }
}

interface Scan {
  readonly scannedRows: number
  readonly rowBytes: number
  readonly retainedBytes: number
}

async function scan(db: Database, slice: number): Promise<Scan> {
  const { rows } = await sql<Scan>`
    SELECT count(*) AS "scannedRows", coalesce(sum(row_bytes), 0) AS "rowBytes",
      coalesce(sum(row_bytes) FILTER (WHERE last_offset >= log_start), 0) AS "retainedBytes"
    FROM (
      SELECT group_id, last_offset, ${ROW_BYTES} AS row_bytes FROM record_batches WHERE slice = ${slice} OFFSET 0
    ) AS batch
    LEFT JOIN partition_state USING (group_id)`.execute(db)
  return rows[0]!
}
