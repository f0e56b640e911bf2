import { isJoined, packedDedupEntries, recordPositions } from '@sluice/domain'
import { binarySearch } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import { checkedHeader, type RunningTotals } from '../../batches/batch-rows.js'
import type { BatchRow, MemoryTables } from './memory-tables.js'
import { readable, uniqueViolation } from './pg-errors.js'
import type { Transaction } from './transaction.js'

/** Returns a partition's batches, including any before its log start offset. Leftovers are invisible. */
export function batchesOf(tables: MemoryTables, groupId: number): readonly BatchRow[] {
  const slice = tables.partitions.get(groupId)?.state.slice ?? null
  return slice === null ? [] : (tables.batches.get(groupId) ?? [])
}

/** Returns the number of batches that begin before an offset. */
export function countBefore(batches: readonly StoredBatch[], offset: number): number {
  return binarySearch(batches, ({ baseOffset }) => baseOffset < offset)
}

/** Returns the last batch that begins at or before an offset. */
export function batchAt<T extends StoredBatch>(batches: readonly T[], offset: number): T | undefined {
  return readable(batches[countBefore(batches, offset + 1) - 1])
}

/** Returns the base offset of the batch that contains an offset. */
export function baseOffsetAt(batches: readonly StoredBatch[], offset: number): number | undefined {
  const batch = batchAt(batches, offset)
  return batch !== undefined && batch.lastOffset >= offset ? batch.baseOffset : undefined
}

interface Page {
  readonly from: number
  readonly to?: number
  readonly countMax?: number
  /** The first batch may exceed it. */
  readonly bytesMax?: number
}

/** Returns the batches that begin in [from, to). */
export function beginningIn<T extends StoredBatch>(
  batches: readonly T[],
  { from, to = Infinity, countMax = Infinity, bytesMax = Infinity }: Page,
): T[] {
  const page: T[] = []
  for (let at = countBefore(batches, from), bytes = 0; at < batches.length && page.length < countMax; at++) {
    const batch = batches[at]!
    bytes += batch.bytes.length
    if (batch.baseOffset >= to || (page.length > 0 && bytes > bytesMax)) break
    page.push(readable(batch))
  }
  return page
}

/** Like `beginningIn`, but starts with the batch that contains `from`. */
export function overlapping<T extends StoredBatch>(batches: readonly T[], page: Page): T[] {
  return beginningIn(batches, { ...page, from: baseOffsetAt(batches, page.from) ?? page.from })
}

export function sizeOf(batches: readonly StoredBatch[]): number {
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
}

export function copyBatch({
  baseOffset,
  lastOffset,
  term,
  index,
  maxTimestamp,
  bytes,
}: StoredBatch): StoredBatch {
  return { baseOffset, lastOffset, term, index, maxTimestamp, bytes: Buffer.from(bytes) }
}

export function toBatchRow(batch: StoredBatch, { latestTimestamp, endBytes }: RunningTotals): BatchRow {
  const header = checkedHeader(batch)
  const { timestampDeltas, offsetDeltas } = recordPositions(batch.bytes, header)
  const runs = packedDedupEntries(batch.bytes)
  return Object.assign(copyBatch(batch), {
    latestTimestamp,
    endBytes,
    baseTimestamp: header.baseTimestamp,
    timestampDeltas,
    offsetDeltas,
    runs: runs === null || runs.length === 0 ? null : Buffer.from(runs),
    isJoined: isJoined(batch.bytes),
  })
}

export function insertBatch<T extends StoredBatch>(
  transaction: Transaction,
  table: ReadonlyMap<number, readonly T[]>,
  groupId: number,
  batch: T,
): void {
  const batches = table.get(groupId) ?? transaction.set(table, groupId, [])
  const at = countBefore(batches, batch.baseOffset)
  if (batches[at]?.baseOffset === batch.baseOffset)
    throw uniqueViolation(
      table === transaction.tables.copied ? 'copied_batches_pkey' : 'record_batches_offsets',
    )
  transaction.insertAt(batches, at, batch)
}

/** Deletes the batches that begin in [from, to). */
export function deleteBatches(
  transaction: Transaction,
  batches: readonly StoredBatch[],
  { from = 0, to = Infinity }: { readonly from?: number; readonly to?: number },
): void {
  transaction.deleteRange(batches, countBefore(batches, from), countBefore(batches, to))
}
