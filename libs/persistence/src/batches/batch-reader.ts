import type pg from 'pg'
import { baseOffsetOfBatch, BATCH_HEADER_BYTES } from '@sluice/domain'
import { binarySearch, invariant } from '@sluice/foundation'
import { rangeAt, type SliceRange } from './batch-slices.js'
import { isCurrent } from './replaced-ranges.js'
import { type BatchSpans, smallBatchesStatement, spansStatement } from './scattered-reads.js'
import { readBinaryCopy } from '../connection/binary-copy.js'
import { copyOutput } from '../connection/copy-output.js'
import { type Database, type DatabaseOptions, openPool } from '../connection/database.js'

/** Maximum number of batches in one read, however small they are. */
export const BATCHES_MAX = 8192
/** The size of COPY's framing. */
const COPY_BYTES = { statement: 21, row: 6 } as const
/** The most that the framing adds to the batches of one read. */
const FRAMING_BYTES = COPY_BYTES.statement + COPY_BYTES.row * BATCHES_MAX
const EXPECTED_SMALL_BYTES = 1400
const EXPECTED_BYTES_MAX = 4 * 1024 * 1024

/**
 * Reads record batches with binary COPY. It has its own connection pool, so that lagging consumers never delay flushes.
 */
export class BatchReader {
  readonly #pool: pg.Pool
  readonly #db: Database
  readonly #onFailure: DatabaseOptions['onFailure']

  constructor(options: DatabaseOptions) {
    const { pool, db } = openPool(options)
    this.#pool = pool
    this.#db = db
    this.#onFailure = options.onFailure
  }

  /** Other reads of old data share the pool. */
  get db(): Database {
    return this.#db
  }

  /**
   * Returns consecutive batches from the one that contains `fromOffset`, or from the first retained one. Beyond the
   * first batch, it stays within `bytesMax`, `BATCHES_MAX` and one slice. The batches share one buffer.
   * @param flushedIndex a database that was restored to an earlier log index returns nothing. It may have batches that
   * were replaced since, such as aborted ones that the replica no longer recognises.
   */
  async read(
    groupId: number,
    fromOffset: number,
    bytesMax: number,
    flushedIndex = 0,
  ): Promise<readonly Uint8Array[]> {
    checkReadArguments(groupId, fromOffset, bytesMax, flushedIndex)
    const range = await rangeAt(this.#db, groupId, fromOffset)
    if (range === undefined) return []
    const statement = pageStatement({ groupId, offset: fromOffset, bytesMax, flushedIndex }, range)
    const expectedBytes = Math.min(bytesMax + FRAMING_BYTES, EXPECTED_BYTES_MAX)
    const batches = await this.#copy(statement, expectedBytes)
    if (batches.length > 0) return batches
    const state = await this.#db
      .selectFrom('partition_state')
      .select('log_start')
      .where('group_id', '=', groupId)
      .executeTakeFirst()
    if (state !== undefined && state.log_start > fromOffset)
      return this.read(groupId, state.log_start, bytesMax, flushedIndex)
    // The batches may have moved to another slice between the queries.
    const now = await rangeAt(this.#db, groupId, fromOffset)
    const isThere = now?.slice === range.slice && now.firstOffset === range.firstOffset
    return isThere ? [] : this.read(groupId, fromOffset, bytesMax, flushedIndex)
  }

  /**
   * Returns the concatenated spans of each batch by its base offset, and omits missing batches. The bytes are not verified.
   * @param batches in offset order. The first span of each must be its header.
   */
  async readSpans(
    groupId: number,
    batches: readonly BatchSpans[],
    flushedIndex = 0,
  ): Promise<ReadonlyMap<number, Uint8Array>> {
    checkReadArguments(groupId, flushedIndex)
    const found = new Map<number, Uint8Array>()
    for await (const { slice, items } of this.#bySlice(groupId, batches, ({ baseOffset }) => baseOffset)) {
      let expectedBytes: number = COPY_BYTES.statement
      for (const { lengths } of items)
        for (const length of [COPY_BYTES.row, ...lengths]) expectedBytes += length
      for (const read of await this.#copy(
        spansStatement({ groupId, slice, flushedIndex }, items),
        expectedBytes,
      ))
        if (read.length >= BATCH_HEADER_BYTES) found.set(baseOffsetOfBatch(read), read)
    }
    return found
  }

  /** Returns the batches that contain these ascending offsets, except those that are missing or larger than `bytesMax`. */
  async readSmallBatches(
    groupId: number,
    offsets: readonly number[],
    bytesMax: number,
    flushedIndex = 0,
  ): Promise<readonly Uint8Array[]> {
    checkReadArguments(groupId, bytesMax, flushedIndex)
    const found: Uint8Array[] = []
    for await (const { slice, items } of this.#bySlice(groupId, offsets, (offset) => offset)) {
      const statement = smallBatchesStatement({ groupId, slice, flushedIndex }, items, bytesMax)
      found.push(...(await this.#copy(statement, COPY_BYTES.statement + items.length * EXPECTED_SMALL_BYTES)))
    }
    return found
  }

  close(): Promise<void> {
    return this.#db.destroy()
  }

  /** Groups items with ascending offsets by the slice that has their batches. */
  async *#bySlice<Item>(
    groupId: number,
    all: readonly Item[],
    offsetOf: (item: Item) => number,
  ): AsyncIterable<{ readonly slice: number; readonly items: readonly Item[] }> {
    checkReadArguments(...all.map(offsetOf))
    for (let from = 0; from < all.length;) {
      const range = await rangeAt(this.#db, groupId, offsetOf(all[from]!))
      if (range === undefined) return
      const to = Math.max(
        binarySearch(all, (item) => offsetOf(item) < range.end),
        from + 1,
      )
      yield { slice: range.slice, items: all.slice(from, to) }
      from = to
    }
  }

  async #copy(statement: string, expectedBytes: number): Promise<readonly Uint8Array[]> {
    const output = await copyOutput(this.#pool, statement, expectedBytes).catch((error: unknown) => {
      this.#onFailure?.(error)
      throw error
    })
    return readBinaryCopy(output)
  }
}

/**
 * Yields no rows if the batches have moved to another slice, or if the offset is before the log start, even if its row
 * still exists. The index scan stops at the first batch that exceeds `bytesMax`, and reads sizes but no bytes. COPY
 * takes no parameters, so the numbers are inlined. A batch's checksum does not cover its base offset, so the first batch
 * is omitted if its header and its row disagree.
 */
function pageStatement(
  {
    groupId,
    offset,
    bytesMax,
    flushedIndex,
  }: Readonly<Record<'groupId' | 'offset' | 'bytesMax' | 'flushedIndex', number>>,
  { slice, firstOffset, end }: SliceRange,
): string {
  // See `rechecked`.
  const inSlice = `record_batches WHERE group_id = ${groupId} AND (group_id = ${groupId})::integer <> 0 AND slice = ${slice}`
  const wanted = `${inSlice} AND last_offset >= ${offset} AND base_offset >= coalesce((TABLE first_batch), 0)
    AND ${isCurrent(groupId)}`
  return `
    COPY (
      WITH first_batch AS (
        SELECT base_offset FROM ${inSlice} AND base_offset <= ${offset} ORDER BY base_offset DESC LIMIT 1
      )
      SELECT DISTINCT ON (base_offset) bytes FROM ${wanted}
        AND (base_offset > ${offset} OR substring(bytes FOR 8) = int8send(base_offset))
        AND base_offset < coalesce((
          SELECT base_offset
          FROM (
            SELECT base_offset, sum(octet_length(bytes)) OVER so_far AS size, count(*) OVER so_far AS position
            FROM ${wanted} AND base_offset < ${end}
            WINDOW so_far AS (ORDER BY base_offset ROWS UNBOUNDED PRECEDING)
          ) AS sized
          WHERE position > ${BATCHES_MAX} OR (position > 1 AND size > ${bytesMax})
          ORDER BY base_offset LIMIT 1
        ), ${end})
        AND (SELECT slice FROM batch_ranges WHERE group_id = ${groupId} AND first_offset = ${firstOffset}) = ${slice}
        AND (SELECT log_start FROM partition_state WHERE group_id = ${groupId} AND applied_index >= ${flushedIndex}) <= ${offset}
      -- An older copy of a page can bring back a replaced batch.
      ORDER BY base_offset, raft_index DESC
    ) TO STDOUT (FORMAT binary)`
}

export function checkReadArguments(...values: readonly number[]): void {
  for (const value of values)
    invariant(Number.isSafeInteger(value) && value >= 0, `${value} is a natural number`)
}
