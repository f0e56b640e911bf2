import type { Clock } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import { sql } from 'kysely'
import { inOneSnapshot, rangeAt } from '../batches/batch-slices.js'
import { ofGroup } from '../batches/rechecked.js'
import { isCurrent } from '../batches/replaced-ranges.js'
import type { Database } from '../connection/database.js'
import { type RestoredContent, restorePartition } from './partition-restore.js'
import type { RestoredPartition } from './restore-deltas.js'
import { FirstRestores } from './first-restores.js'

/** A read always returns at least one batch. */
export const READ_BYTES = 1024 * 1024
export const READ_BATCHES_MAX = 1024

export type SnapshotBatch = Pick<StoredBatch, 'term' | 'index' | 'bytes'>

/** New appends do not affect the batches before the snapshot's end offset. */
export class PartitionSnapshots {
  readonly #db: Database
  readonly #clock: Clock
  readonly #firstRestores: FirstRestores

  constructor(db: Database, clock: Clock) {
    this.#db = db
    this.#clock = clock
    this.#firstRestores = new FirstRestores(db, clock)
  }

  /** Returns the next chunk, from the batch that contains `fromOffset`. It is empty at `nextOffset`. */
  read(range: {
    readonly groupId: number
    readonly fromOffset: number
    readonly nextOffset: number
  }): Promise<readonly (SnapshotBatch & { readonly lastOffset: number })[]> {
    return inOneSnapshot(this.#db, (snapshot) => readSome(snapshot, range))
  }

  /** See `partition-restore.ts`. */
  restore(partition: RestoredPartition, content: RestoredContent): Promise<void> {
    return restorePartition(
      { db: this.#db, clock: this.#clock, firstRestores: this.#firstRestores },
      partition,
      content,
    )
  }
}

async function readSome(
  db: Database,
  range: { readonly groupId: number; readonly fromOffset: number; readonly nextOffset: number },
): Promise<readonly (SnapshotBatch & { readonly lastOffset: number })[]> {
  const { groupId, fromOffset, nextOffset } = range
  const found = await rangeAt(db, groupId, fromOffset)
  if (found === undefined) return []
  const { slice, end } = found
  const { rows } = await sql<{ term: number; raft_index: number; last_offset: number; bytes: Buffer }>`
      SELECT term, raft_index, last_offset, bytes
      FROM (
        SELECT term, raft_index, last_offset, base_offset, bytes,
          sum(octet_length(bytes)) OVER (ORDER BY base_offset) AS size_so_far,
          row_number() OVER (ORDER BY base_offset) AS position
        FROM (
          SELECT term, raft_index, last_offset, base_offset, bytes
          FROM record_batches
          WHERE ${ofGroup(groupId)} AND slice = ${slice} AND last_offset >= ${fromOffset}
            AND base_offset < ${Math.min(nextOffset, end)} AND base_offset >= coalesce((
              SELECT max(base_offset) FROM record_batches
              WHERE group_id = ${groupId} AND slice = ${slice} AND base_offset <= ${fromOffset}
            ), 0) AND ${sql.raw(isCurrent(groupId))}
          ORDER BY base_offset
          LIMIT ${READ_BATCHES_MAX}
        ) AS candidate
      ) AS sized
      WHERE position = 1 OR size_so_far <= ${READ_BYTES}
      ORDER BY base_offset`.execute(db)
  return rows.map((row) => ({
    term: row.term,
    index: row.raft_index,
    lastOffset: row.last_offset,
    bytes: row.bytes,
  }))
}
