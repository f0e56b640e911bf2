import type { ByteSpans } from '@sluice/domain'
import { isCurrent } from './replaced-ranges.js'

/** Spans of the stored batch that begins at `baseOffset`. */
export interface BatchSpans extends ByteSpans {
  readonly baseOffset: number
}

/** The slice of one partition that a statement reads. */
export type ReadSlice = Readonly<Record<'groupId' | 'slice' | 'flushedIndex', number>>

/** Fetching one span from a TOAST table costs about as much as fetching this many consecutive bytes. */
const SPAN_COST_BYTES = 16 * 1024

/**
 * Yields the concatenated spans of each batch. A batch that is compressed, or whose spans are dense, is fetched only once,
 * because each `substring` would otherwise fetch and decompress it again.
 */
export function spansStatement(at: ReadSlice, batches: readonly BatchSpans[]): string {
  const rows = batches.map(({ baseOffset, starts, lengths }) => {
    const end = starts.at(-1)! + lengths.at(-1)!
    const isDense = starts.length * SPAN_COST_BYTES > end
    return `(${baseOffset}::bigint, ${end}, ${isDense}, '{${starts.join()}}'::integer[], '{${lengths.join()}}'::integer[])`
  })
  return `
    COPY (
      SELECT (
        SELECT string_agg(substring(source FROM start + 1 FOR length), '') FROM unnest(starts, lengths) AS span (start, length)
      )
      FROM (VALUES ${rows.join()}) AS wanted (first_offset, end_byte, is_dense, starts, lengths), LATERAL (
        SELECT CASE WHEN is_dense OR pg_column_compression(bytes) IS NOT NULL THEN substring(bytes FOR end_byte) ELSE bytes END AS source
        FROM (${batchAt(at, 'wanted.first_offset')}) AS batch
        WHERE base_offset = wanted.first_offset
        OFFSET 0
      ) AS fetched
      WHERE ${isFlushed(at)}
    ) TO STDOUT (FORMAT binary)`
}

/** Yields the batches up to `bytesMax` that contain the offsets. A batch's checksum does not cover its base offset. */
export function smallBatchesStatement(at: ReadSlice, offsets: readonly number[], bytesMax: number): string {
  return `
    COPY (
      SELECT DISTINCT ON (base_offset) bytes
      FROM unnest('{${offsets.join()}}'::bigint[]) AS wanted, LATERAL (${batchAt(at, 'wanted')}) AS batch
      WHERE last_offset >= wanted AND ${isFlushed(at)}
        AND CASE WHEN octet_length(bytes) <= ${bytesMax} THEN substring(bytes FOR 8) = int8send(base_offset) END
      ORDER BY base_offset
    ) TO STDOUT (FORMAT binary)`
}

/** Selects the last batch that begins at or before an offset, unless it was replaced. See `rechecked`. */
function batchAt({ groupId, slice }: ReadSlice, offset: string): string {
  return `
    SELECT base_offset, last_offset, bytes FROM (
      SELECT group_id, base_offset, last_offset, raft_index, bytes FROM record_batches
      WHERE group_id = ${groupId} AND (group_id = ${groupId})::integer <> 0 AND slice = ${slice} AND base_offset <= ${offset}
      ORDER BY base_offset DESC LIMIT 1
    ) AS nearest WHERE ${isCurrent(groupId)}`
}

function isFlushed({ groupId, flushedIndex }: ReadSlice): string {
  return `EXISTS (SELECT FROM partition_state WHERE group_id = ${groupId} AND applied_index >= ${flushedIndex})`
}
