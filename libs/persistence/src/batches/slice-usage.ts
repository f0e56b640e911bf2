import { sql } from 'kysely'
import type { Database } from '../connection/database.js'

const SLICES_PER_STATEMENT = 64
/**
 * Number of slices that each round measures in rotation. This finds the changes that move no log start offset, such as
 * a restored snapshot.
 */
const ROTATED_SLICES = 8

/** How many messages were written to a slice, and how many are retained. */
export interface SliceUsage {
  readonly slice: number
  readonly size: number
  readonly kept: number
  /** A checksum of the Raft group ids of the slice's partitions. */
  readonly groups: number
}

/**
 * SQL for the exclusive end offset of `range`, a row of `batch_ranges`, given its partition's row of `partition_state`
 * as `state`. It costs one index lookup.
 */
export const RANGE_END = sql`coalesce((
  SELECT min(following.first_offset) FROM batch_ranges AS following
  WHERE following.group_id = range.group_id AND following.first_offset > range.first_offset
), state.next_offset)`

/** Measures slices, in the given order. It reads only their own rows of `batch_ranges`. */
export async function usageOf(db: Database, slices: readonly number[]): Promise<readonly SliceUsage[]> {
  const usage: SliceUsage[] = []
  for (let at = 0; at < slices.length; at += SLICES_PER_STATEMENT) {
    const some = slices.slice(at, at + SLICES_PER_STATEMENT)
    const { rows } = await sql<SliceUsage>`
      WITH ranges AS MATERIALIZED (
        SELECT group_id, range.slice, range.first_offset, state.log_start, ${RANGE_END} AS ends
        FROM batch_ranges AS range JOIN partition_state AS state USING (group_id)
        WHERE range.slice = ANY(${some}::integer[])
      )
      SELECT slice, sum(ends - first_offset)::bigint AS size,
        sum(least(ends - first_offset, greatest(ends - log_start, 0)))::bigint AS kept,
        sum(DISTINCT hashint4(group_id)) AS groups
      FROM ranges GROUP BY slice`.execute(db)
    for (const slice of some)
      usage.push(rows.find((row) => row.slice === slice) ?? { slice, size: 0, kept: 0, groups: 0 })
  }
  return usage
}

/**
 * Tracks the slices whose usage may have changed, so that a cleanup costs as much as retention has deleted since the
 * last one, however much is stored.
 */
export class ChangedSlices {
  /** The log start offsets at the last call of `find`, by Raft group id. */
  #starts: ReadonlyMap<number, number> = new Map()
  /** The bytes that compaction had replaced at that call, by slice. */
  #compacted: ReadonlyMap<number, number> = new Map()
  /** The slices that have been measured, and have not changed since. */
  readonly #settled = new Set<number>()
  #rotation = 0

  /** Returns the slices before `newest` that have to be measured, oldest first. Each is returned until it is settled. */
  async find(db: Database, newest: number): Promise<readonly number[]> {
    const states = await db.selectFrom('partition_state').select(['group_id', 'log_start']).execute()
    const starts = new Map(states.map((state) => [state.group_id, state.log_start]))
    // The ranges of a removed partition are gone, so any slice may have held them.
    if ([...this.#starts.keys()].some((groupId) => !starts.has(groupId))) this.#settled.clear()
    if (this.#settled.size > 0)
      for (const slice of await this.#trimmed(db, starts)) this.#settled.delete(slice)
    this.#starts = starts
    const rows = await db
      .selectFrom('batch_slices')
      .select(['slice', 'compacted_bytes'])
      .where('slice', '<', newest)
      .orderBy('slice')
      .execute()
    for (const { slice, compacted_bytes } of rows)
      if (compacted_bytes !== this.#compacted.get(slice)) this.#settled.delete(slice)
    this.#compacted = new Map(rows.map((row) => [row.slice, row.compacted_bytes]))
    if (this.#rotation >= rows.length) this.#rotation = 0
    for (const { slice } of rows.slice(this.#rotation, this.#rotation + ROTATED_SLICES))
      this.#settled.delete(slice)
    this.#rotation += ROTATED_SLICES
    return rows.map(({ slice }) => slice).filter((slice) => !this.#settled.has(slice))
  }

  settle(slice: number): void {
    this.#settled.add(slice)
  }

  unsettle(slice: number): void {
    this.#settled.delete(slice)
  }

  /** Returns the slices that hold the offsets between each partition's previous and current log start offset. */
  async #trimmed(db: Database, starts: ReadonlyMap<number, number>): Promise<readonly number[]> {
    const moved = [...starts]
      .map(([groupId, to]) => ({ groupId, from: this.#starts.get(groupId) ?? 0, to }))
      .filter(({ from, to }) => from < to)
    if (moved.length === 0) return []
    const { rows } = await sql<{ slice: number }>`
      SELECT DISTINCT unnest(ARRAY(
        SELECT slice FROM batch_ranges
        WHERE group_id = moved.group_id AND first_offset < moved.ends AND first_offset >= coalesce((
          SELECT max(first_offset) FROM batch_ranges WHERE group_id = moved.group_id AND first_offset <= moved.begins
        ), 0)
      )) AS slice
      FROM unnest(
        ${moved.map(({ groupId }) => groupId)}::integer[],
        ${moved.map(({ from }) => from)}::bigint[],
        ${moved.map(({ to }) => to)}::bigint[]
      ) AS moved (group_id, begins, ends)`.execute(db)
    return rows.map(({ slice }) => slice)
  }
}
