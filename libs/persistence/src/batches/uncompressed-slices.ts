import { sql } from 'kysely'
import { IS_COMPRESSED } from './compressed-slices.js'
import type { Database } from '../connection/database.js'

/** The newest slice is not closed early for less than this. */
const NEWEST_BYTES_MIN = 1024 * 1024
/** A smaller slice has little more than the first pages of its indexes. */
const CLOSED_BYTES_MIN = 64 * 1024
/** A skipped slice is sampled again when it has grown by this factor. A restore, which decompresses, also grows it. */
const GROWTH_FACTOR = 1.25

export interface UncompressedSlice {
  readonly slice: number
  readonly sizeBytes: number
  readonly isNewest: boolean
  /** When the slice was closed, or when the newest slice became large enough. Milliseconds since the epoch. */
  readonly since: number
}

interface Row extends Omit<UncompressedSlice, 'sizeBytes' | 'since'> {
  readonly sizeBytes: number | null
  readonly since: number | null
  readonly skippedBytes: number | null
}

/** Lists the slices that await compression, and records since when. */
export class UncompressedSlices {
  readonly #db: Database
  /** The sizes of closed slices. There may be thousands, and measuring one opens all its files. */
  #sizes: ReadonlyMap<number, number> = new Map()

  constructor(db: Database) {
    this.#db = db
  }

  /** Returns the oldest first. */
  async list(now: number): Promise<readonly UncompressedSlice[]> {
    const { rows } = await sql<Row>`
      SELECT slice, slice = newest AS "isNewest", skipped_bytes AS "skippedBytes",
        CASE WHEN slice = newest THEN filled_at ELSE closed_at END AS since,
        CASE WHEN slice <> ALL(${[...this.#sizes.keys()]}::integer[])
          THEN pg_total_relation_size(to_regclass('record_batches_' || slice)) END AS "sizeBytes"
      FROM batch_slices, (SELECT max(slice) AS newest FROM batch_slices) AS latest
      WHERE NOT ${IS_COMPRESSED} ORDER BY slice`.execute(this.#db)
    const sized = rows.map((row) => ({ ...row, sizeBytes: row.sizeBytes ?? this.#sizes.get(row.slice) ?? 0 }))
    this.#sizes = new Map(sized.filter((row) => !row.isNewest).map((row) => [row.slice, row.sizeBytes]))
    const waiting = sized.filter(
      ({ sizeBytes, skippedBytes, isNewest }) =>
        sizeBytes > (skippedBytes ?? 0) * GROWTH_FACTOR &&
        sizeBytes >= (isNewest ? NEWEST_BYTES_MIN : CLOSED_BYTES_MIN),
    )
    // A time in the future came from a clock that was ahead.
    const undated = waiting.filter(({ since }) => since === null || since > now)
    for (const { slice, isNewest } of undated)
      await sql`
        UPDATE batch_slices SET ${sql.ref(isNewest ? 'filled_at' : 'closed_at')} = ${now} WHERE slice = ${slice}`.execute(
        this.#db,
      )
    return waiting.map((row) => ({ ...row, since: Math.min(row.since ?? now, now) }))
  }

  /** Removes a slice from the list until it has grown. */
  async skip({ slice, sizeBytes }: UncompressedSlice): Promise<void> {
    await sql`UPDATE batch_slices SET skipped_bytes = ${sizeBytes} WHERE slice = ${slice}`.execute(this.#db)
  }
}
