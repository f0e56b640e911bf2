import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { ATTACHED_SLICES, inOneSnapshot, rangeAt, tableOf } from './batch-slices.js'
import { beginsIn } from './rechecked.js'
import { isCurrent } from './replaced-ranges.js'
import { type OnRepaired, reindexSlice, repairRanges } from './slice-repair.js'
import { checkRoom } from '../connection/repair-room.js'

/** The number of slices whose gaps are remembered. */
const CHECKED_SLICES_MAX = 16

interface Gap {
  readonly groupId: number
  readonly from: number
  readonly to: number
}

/** Finds the intact batches that a damaged index or a lost row of `batch_ranges` hides from queries. */
export class HiddenBatches {
  readonly #db: Database
  readonly #onRepaired: OnRepaired
  /** The offsets that each slice lacked after its indexes were rebuilt. One lost page affects many partitions. */
  readonly #gaps = new Map<number, readonly Gap[]>()

  constructor(db: Database, onRepaired: OnRepaired) {
    this.#db = db
    this.#onRepaired = onRepaired
  }

  /**
   * Returns true if the batch with this offset was hidden, and is now visible. Call it before a gap is filled.
   * @param isFinal true if the offset is about to be given up, so that no earlier result may be used
   */
  async recover(groupId: number, offset: number, isFinal: boolean): Promise<boolean> {
    if (isFinal) this.#gaps.clear()
    const db = this.#db
    const isVisible = (): Promise<boolean> =>
      inOneSnapshot(db, async (snapshot) => {
        const range = await rangeAt(snapshot, groupId, offset)
        return range !== undefined && hasOffset(snapshot, range.slice, groupId, offset)
      })
    if (await isVisible()) return false
    const slices = (await sql.raw<{ slice: number }>(ATTACHED_SLICES).execute(db)).rows.map(
      ({ slice }) => slice,
    )
    for (const slice of slices) {
      if (!(await hasOffset(db, slice, groupId, offset))) continue
      await repairRanges(db, slice, this.#onRepaired)
      if (await isVisible()) return true
    }
    const slice = (await rangeAt(db, groupId, offset))?.slice
    if (slice === undefined || !slices.includes(slice)) return false
    if (
      this.#gaps
        .get(slice)
        ?.some((gap) => gap.groupId === groupId && gap.from <= offset && offset < gap.to) === true
    )
      return false
    await checkRoom(db, tableOf(slice), 'reindex')
    // This also removes the index entries of lost rows, which would conflict with their replacements.
    await reindexSlice(db, slice)
    if (this.#gaps.size >= CHECKED_SLICES_MAX) this.#gaps.clear()
    this.#gaps.set(slice, await offsetsOutside(db, slice))
    if (!(await isVisible())) return false
    this.#onRepaired(tableOf(slice))
    return true
  }
}

async function hasOffset(db: Database, slice: number, groupId: number, offset: number): Promise<boolean> {
  const { rows } = await sql<{ last_offset: number | null }>`
    SELECT CASE WHEN ${sql.raw(isCurrent(groupId))} THEN last_offset END AS last_offset
    FROM record_batches WHERE slice = ${slice} AND ${beginsIn(groupId, 0, offset + 1)}
    ORDER BY base_offset DESC LIMIT 1`.execute(db)
  return (rows[0]?.last_offset ?? -1) >= offset
}

/** Returns the flushed offsets that have no batch in a slice. */
async function offsetsOutside(db: Database, slice: number): Promise<readonly Gap[]> {
  const { rows } = await sql<Gap>`
    SELECT * FROM (
      SELECT group_id AS "groupId", base_offset AS "to",
        lag(last_offset + 1, 1, 0::bigint) OVER (PARTITION BY group_id ORDER BY base_offset) AS "from"
      FROM (
        SELECT group_id, base_offset, last_offset FROM record_batches AS batch
        WHERE slice = ${slice} AND ${sql.raw(isCurrent('batch.group_id'))}
        UNION ALL SELECT group_id, next_offset, next_offset FROM partition_state
      ) AS batch
    ) AS gap WHERE "from" < "to"`.execute(db)
  return rows
}
