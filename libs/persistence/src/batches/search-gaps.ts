import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { inOneSnapshot, rangeAt, tableOf } from './batch-slices.js'
import { beginsIn, ofGroup } from './rechecked.js'
import { type OnRepaired, reindexSlice } from './slice-repair.js'
import { checkRoom } from '../connection/repair-room.js'

/** The offsets [from, to) that a search for a timestamp of at least `timestampMin` has passed over. */
export interface SearchedRange {
  readonly from: number
  readonly to: number
  readonly timestampMin: number
  /** The offsets [from, to) that the replica has flushed. The database's own record of them may be lost or wrong. */
  readonly flushed?: { readonly from: number; readonly to: number } | undefined
}

interface SearchedBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly latestTimestamp: number
}

/** The batch before a search's result usually ends the check. */
const FIRST_PAGE = 2
const PAGE_MAX = 8192

/** Follows consecutive batches backwards, to one whose running maximum timestamp rules out all earlier ones. */
export class SearchCheck {
  readonly #from: number
  readonly #timestampMin: number
  /** The first searched offset that is flushed, although the stored state is missing or starts after it. */
  readonly #forgotten: number | undefined
  #end: number
  #gapFrom = 0

  constructor(
    range: SearchedRange,
    stored: { readonly log_start: number; readonly next_offset: number } | undefined,
  ) {
    const { flushed = { from: 0, to: 0 } } = range
    this.#from = Math.max(range.from, stored?.log_start ?? Infinity)
    // A search does not use the stored end, so it also sees the batches after one that is too early.
    this.#end = Math.min(range.to, Math.max(stored?.next_offset ?? 0, flushed.to))
    const first = Math.max(range.from, flushed.from)
    this.#forgotten = first < Math.min(this.#from, range.to, flushed.to) ? first : undefined
    this.#timestampMin = range.timestampMin
  }

  /** The highest offset that is not accounted for yet. */
  get unchecked(): number | undefined {
    return this.#end > this.#from ? this.#end - 1 : undefined
  }

  /** Once no older batch can be added, the first offset of the gap at which the check has stopped. */
  get gap(): number | undefined {
    return this.unchecked === undefined ? this.#forgotten : Math.max(this.#from, this.#gapFrom)
  }

  /** Returns false if the check is complete, or has found a gap. */
  addOlder({ baseOffset, lastOffset, latestTimestamp }: SearchedBatch): boolean {
    if (lastOffset + 1 < this.#end) {
      this.#gapFrom = lastOffset + 1
      return false
    }
    this.#end = latestTimestamp < this.#timestampMin ? this.#from : baseOffset
    return this.unchecked !== undefined
  }
}

/**
 * Returns an offset whose batch a search by time could not see, although it may have a match. If only the index of times
 * lacks the batch, it rebuilds the index.
 */
export async function gapInSearch(
  db: Database,
  groupId: number,
  range: SearchedRange,
  onRepaired: OnRepaired,
): Promise<number | undefined> {
  const { offset, unindexedIn } = await inOneSnapshot(db, (snapshot) => findGap(snapshot, groupId, range))
  if (unindexedIn !== undefined) {
    await checkRoom(db, tableOf(unindexedIn), 'reindex')
    await reindexSlice(db, unindexedIn)
    onRepaired(tableOf(unindexedIn))
  }
  return offset
}

async function findGap(
  db: Database,
  groupId: number,
  searched: SearchedRange,
): Promise<{ readonly offset: number | undefined; readonly unindexedIn?: number }> {
  const stored = db.selectFrom('partition_state').select(['log_start', 'next_offset']).where(ofGroup(groupId))
  const check = new SearchCheck(searched, await stored.executeTakeFirst())
  // Each ORDER BY then selects its index.
  await sql`SET LOCAL enable_sort = off; SET LOCAL jit = off`.execute(db)
  for (let count = FIRST_PAGE; check.unchecked !== undefined; count = Math.min(count * 16, PAGE_MAX)) {
    const range = await rangeAt(db, groupId, check.unchecked)
    if (range === undefined || range.firstOffset > check.unchecked) break
    const { rows } = await sql<SearchedBatch & { isIndexed: boolean | null }>`
      SELECT base_offset AS "baseOffset", last_offset AS "lastOffset", latest_timestamp AS "latestTimestamp", base_offset = (
        SELECT base_offset FROM record_batches
        WHERE slice = ${range.slice} AND group_id = ${groupId}
          AND (latest_timestamp, base_offset) >= (batch.latest_timestamp, batch.base_offset)
        ORDER BY latest_timestamp, base_offset LIMIT 1
      ) AS "isIndexed"
      FROM record_batches AS batch
      WHERE slice = ${range.slice} AND ${beginsIn(groupId, range.firstOffset, check.unchecked + 1)}
      ORDER BY base_offset DESC LIMIT ${count}`.execute(db)
    if (rows.length === 0) return { offset: Math.max(check.gap!, range.firstOffset) }
    for (const row of rows) {
      if (row.isIndexed !== true) return { offset: row.baseOffset, unindexedIn: range.slice }
      if (!check.addOlder(row)) return { offset: check.gap }
    }
  }
  return { offset: check.gap }
}
