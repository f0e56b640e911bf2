import { createHash } from 'node:crypto'
import { invariant } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import { sql } from 'kysely'
import { batchAt } from './batch-at.js'
import { BatchRows } from './batch-rows.js'
import { inOneSnapshot, inSlices, newestSlice, rangeAt, slicesOf } from './batch-slices.js'
import { joinRanges, markCompacted } from './compacted-batches.js'
import { isRestoring } from '../connection/restoring-index.js'
import { readTransactionDigests, type TransactionDigests } from './transaction-digest.js'
import { acceptCopied } from './replaced-ranges.js'
import type { Database } from '../connection/database.js'
import { beginsIn } from './rechecked.js'

/** Limits of one compared range, which always has at least one batch. */
export const RANGE_OFFSETS_MAX = 50_000
export const RANGE_BATCHES_MAX = 10_000
export const RANGE_BYTES_MAX = 8 * 1024 * 1024
/** A batch is hashed as four doubles, followed by its SHA-256. */
const PACKED = { headBytes: 32, rowBytes: 64 }

/** The batches of a partition whose base offsets are in [from, to). */
export interface BatchRange {
  readonly groupId: number
  readonly from: number
  readonly to: number
}

export interface RangeDigest extends TransactionDigests {
  /** SHA-256 over the ordered batches with their offsets, terms and log indexes, in hex. */
  readonly digest: string
  readonly batchCount: number
  /** Earlier messages are deleted, and may differ between replicas. */
  readonly logStart: number
  /** The end offset of the flushed messages. */
  readonly nextOffset: number
  /** With `newestIndex`, detects a compaction that only one replica has applied. */
  readonly appliedIndex: number
  /** The highest log index of any batch in the range. */
  readonly newestIndex: number
  /** The `removedEnd` of the partition's transactions. Absent if it has had none. */
  readonly removedAbortsEnd?: number | undefined
  /** A broker adds it to its response while the replica is being repaired. */
  readonly isRepairing?: boolean | undefined
}

export interface RangeContent {
  readonly batches: readonly StoredBatch[]
  readonly digest: string
  /** The stored applied index of the replica that supplied the batches, from before they were read. */
  readonly sourceIndex?: number | undefined
}

/** Digests differ temporarily while one replica has applied a compaction, ended a transaction or removed aborted ranges. */
export function isComparable(a: RangeDigest, b: RangeDigest): boolean {
  const isRemoving =
    a.abortedDigest !== b.abortedDigest && (a.removedAbortsEnd ?? 0) !== (b.removedAbortsEnd ?? 0)
  const isEnding = a.openDigest !== b.openDigest
  const hasBatches = a.appliedIndex >= b.newestIndex && b.appliedIndex >= a.newestIndex
  return hasBatches && (!(isEnding || isRemoving) || a.appliedIndex === b.appliedIndex)
}

export interface DigestRow {
  readonly base_offset: number
  readonly last_offset: number
  readonly term: number
  readonly raft_index: number
  readonly sha256: Buffer
}

/** Hashes and replaces ranges of stored batches, for comparing and repairing replicas. */
export class BatchRanges {
  readonly #db: Database

  constructor(db: Database) {
    this.#db = db
  }

  /** Returns the end of the largest range from `from` that can be compared at once. */
  endOf(range: BatchRange): Promise<number> {
    return inOneSnapshot(this.#db, (snapshot) => endOf(snapshot, range))
  }

  /** Returns the base offset of the batch that contains `offset`. */
  batchAt(groupId: number, offset: number): Promise<number | undefined> {
    return inOneSnapshot(this.#db, (snapshot) => baseOffsetAt(snapshot, groupId, offset))
  }

  /** Returns `undefined` if the partition is not stored. */
  digest(range: BatchRange): Promise<RangeDigest | undefined> {
    return inOneSnapshot(this.#db, async (transaction) => {
      const state = await transaction
        .selectFrom('partition_state')
        .select(['log_start', 'next_offset', 'applied_index', 'dropped_aborts_end', 'removed_aborts_end'])
        .where('group_id', '=', range.groupId)
        .executeTakeFirst()
      if (state === undefined) return undefined
      const slices = await slicesOf(transaction, range.groupId, range)
      // Parsing thousands of rows would delay publishes, and make V8 compile the driver's loops.
      const { rows } = await sql<{ packed: Buffer; newest: number }>`
          SELECT coalesce(max(raft_index), 0) AS newest, coalesce(string_agg(
            float8send(base_offset) || float8send(last_offset) || float8send(term) || float8send(raft_index) || sha256(bytes),
            '' ORDER BY base_offset
          ), '') AS packed
          FROM record_batches
          WHERE group_id = ${range.groupId} AND ${inSlices(slices)}
            AND base_offset >= ${range.from} AND base_offset < ${range.to}`.execute(transaction)
      const { packed, newest } = rows[0]!
      // A compacted batch may begin before the range.
      const begun = (await batchAt(transaction, range.groupId, range.from))?.raft_index ?? 0
      return {
        digest: digestOfPacked(packed),
        appliedIndex: state.applied_index,
        newestIndex: Math.max(newest, begun),
        batchCount: packed.length / PACKED.rowBytes,
        logStart: state.log_start,
        nextOffset: state.next_offset,
        ...(state.dropped_aborts_end !== null && {
          removedAbortsEnd: state.removed_aborts_end,
          ...(await readTransactionDigests(transaction, range.groupId, range)),
        }),
      }
    })
  }

  /**
   * Atomically replaces the stored batches of a range.
   * @throws Error if the new batches do not have the expected digest
   */
  async replace(range: BatchRange, content: RangeContent): Promise<void> {
    const { groupId, from, to } = range
    const { batches, digest, sourceIndex } = content
    checkDigest(range, batches, digest)
    await this.#db.transaction().execute(async (transaction) => {
      const state = await transaction
        .selectFrom('partition_state')
        .select([
          'end_bytes',
          'latest_timestamp',
          'next_offset',
          'applied_index',
          'dropped_aborts_end',
          'replaced_index',
        ])
        .where('group_id', '=', groupId)
        .forUpdate()
        .executeTakeFirstOrThrow()
      const slices = await slicesOf(transaction, groupId, { from, to })
      const begun = await baseOffsetAt(transaction, groupId, from)
      checkReplaceable(range, {
        state,
        begun,
        last: await batchAt(transaction, groupId, to - 1).then((row) => row?.last_offset),
        batches,
        sourceIndex,
      })
      await sql`DELETE FROM record_batches
        WHERE ${inSlices(slices)} AND ${beginsIn(groupId, from, to)}`.execute(transaction)
      const next = (await rangeAt(transaction, groupId, to))?.slice ?? null
      const before = (await rangeAt(transaction, groupId, Math.max(0, from - 1)))?.slice ?? null
      const { rows: around } = await sql<{ end_before_next: number | null; latest_before: number | null }>`
        SELECT
          (SELECT end_bytes - octet_length(bytes) FROM record_batches
            WHERE group_id = ${groupId} AND slice = ${next} AND base_offset >= ${to}
            ORDER BY base_offset LIMIT 1) AS end_before_next,
          (SELECT latest_timestamp FROM record_batches
            WHERE group_id = ${groupId} AND slice = ${before} AND base_offset < ${from}
            ORDER BY base_offset DESC LIMIT 1) AS latest_before`.execute(transaction)
      const sizeBytes = batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
      let endBytes = (around[0]?.end_before_next ?? state.end_bytes) - sizeBytes
      let latestTimestamp = around[0]?.latest_before ?? Number.NEGATIVE_INFINITY
      for (const batch of batches) {
        const found = await rangeAt(transaction, groupId, batch.baseOffset)
        const slice = found?.slice ?? (await newestSlice(transaction))
        const end = batch.lastOffset + 1
        if (found === undefined || found.firstOffset > batch.baseOffset || found.end < end) {
          const sliceBehind = (await rangeAt(transaction, groupId, end))?.slice ?? slice
          await joinRanges(transaction, { groupId, from: batch.baseOffset, to: end, slice, sliceBehind })
        }
        const rows = new BatchRows(slice)
        endBytes += batch.bytes.length
        latestTimestamp = Math.max(latestTimestamp, batch.maxTimestamp)
        rows.add(groupId, batch, { latestTimestamp, endBytes })
        await rows.insert(transaction)
        await acceptCopied(transaction, groupId, batch)
        if (rows.sparseGroupIds.size > 0) await markCompacted(transaction, [groupId])
      }
    })
  }
}

export function digestRow(batch: StoredBatch): DigestRow {
  return {
    base_offset: batch.baseOffset,
    last_offset: batch.lastOffset,
    term: batch.term,
    raft_index: batch.index,
    sha256: createHash('sha256').update(batch.bytes).digest(),
  }
}

export function digestOf(rows: readonly DigestRow[]): string {
  const hash = createHash('sha256')
  const head = Buffer.alloc(PACKED.headBytes)
  for (const row of rows) {
    head.writeDoubleLE(row.base_offset, 0)
    head.writeDoubleLE(row.last_offset, 8)
    head.writeDoubleLE(row.term, 16)
    head.writeDoubleLE(row.raft_index, 24)
    hash.update(head).update(row.sha256)
  }
  return hash.digest('hex')
}

/** Equals `digestOf` for rows that PostgreSQL has packed, whose numbers are big-endian. It overwrites them. */
function digestOfPacked(packed: Buffer): string {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
  for (let row = 0; row < packed.length; row += PACKED.rowBytes)
    for (let at = row; at < row + PACKED.headBytes; at += 8) view.setFloat64(at, view.getFloat64(at), true)
  return createHash('sha256').update(packed).digest('hex')
}

async function endOf(db: Database, { groupId, from, to }: BatchRange): Promise<number> {
  const until = Math.min(to, from + RANGE_OFFSETS_MAX)
  const slices = await slicesOf(db, groupId, { from, to: until })
  const { rows } = await sql<{ next: number | null }>`
      SELECT max(last_offset) + 1 AS next
      FROM (
        SELECT last_offset, row_number() OVER (ORDER BY base_offset) AS position,
          sum(size) OVER (ORDER BY base_offset) AS size_so_far
        FROM (
          SELECT base_offset, last_offset, octet_length(bytes) AS size FROM record_batches
          WHERE group_id = ${groupId} AND ${inSlices(slices)} AND base_offset >= ${from} AND base_offset < ${until}
          ORDER BY base_offset LIMIT ${RANGE_BATCHES_MAX}
        ) AS batches
      ) AS sized
      WHERE position = 1 OR size_so_far <= ${RANGE_BYTES_MAX}`.execute(db)
  // If batches are missing, the range extends to the offset limit.
  return Math.min(to, rows[0]?.next ?? until)
}

async function baseOffsetAt(db: Database, groupId: number, offset: number): Promise<number | undefined> {
  const batch = await batchAt(db, groupId, offset)
  return batch !== undefined && batch.last_offset >= offset ? batch.base_offset : undefined
}

export function digestOfBatches(batches: readonly StoredBatch[]): string {
  return digestOf(batches.map(digestRow))
}

export function checkDigest({ from, to }: BatchRange, batches: readonly StoredBatch[], digest: string): void {
  const found = digestOfBatches(batches)
  if (found !== digest)
    throw new Error(
      `cannot repair offsets ${from} to ${to}: the new batches have digest ${found}, not ${digest}`,
    )
}

interface Replacement extends Omit<RangeContent, 'digest'> {
  readonly state: {
    readonly next_offset: number
    readonly applied_index: number
    readonly dropped_aborts_end: number | null
    readonly replaced_index: number
  }
  /** The base offset of the stored batch that contains `from`. */
  readonly begun: number | undefined
  /** The last offset of the last stored batch that begins before `to`. */
  readonly last: number | undefined
}

/** @throws Error if the replacement would leave a gap, which could discard the last copy of a batch, or could bring back aborted messages */
export function checkReplaceable(
  { from, to }: BatchRange,
  { state, begun, last = -1, batches, sourceIndex = Infinity }: Replacement,
): void {
  if (isRestoring(state.applied_index))
    throw new Error(`cannot repair offsets ${from} to ${to}: the partition is being restored`)
  invariant(to <= state.next_offset, 'only flushed batches are replaced')
  if (state.dropped_aborts_end !== null && sourceIndex < state.replaced_index)
    throw new Error(
      `cannot repair offsets ${from} to ${to} yet: their source may still have aborted messages that this replica has removed`,
    )
  if (begun !== undefined && begun < from)
    throw new Error(
      `cannot repair offsets ${from} to ${to}: compaction has since merged them into a batch that begins at offset ${begun}`,
    )
  const end = batches.reduce(
    (at, { baseOffset, lastOffset }) => (baseOffset === at ? lastOffset + 1 : Number.NaN),
    from,
  )
  if (!(end >= Math.max(to, last + 1)))
    throw new Error(`cannot repair offsets ${from} to ${to}: the new batches do not cover the stored ones`)
}
