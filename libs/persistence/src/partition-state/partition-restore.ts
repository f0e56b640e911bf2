import type { Clock } from '@sluice/foundation'
import type { PartitionDelta, StoredBatch } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import { batchAt } from '../batches/batch-at.js'
import { inSlices, rangeAt, slicesOf } from '../batches/batch-slices.js'
import { CopiedBatches } from '../batches/copied-batches.js'
import { beginsIn } from '../batches/rechecked.js'
import type { Database } from '../connection/database.js'
import { writeDeltas } from './delta-writer.js'
import type { FirstRestores } from './first-restores.js'
import { LeftoverBatches } from '../batches/leftover-batches.js'
import type { Tables } from '../connection/tables.js'
import { RESTORING_INDEX } from '../connection/restoring-index.js'
import { keepOutcomes, type RestoredOutcomes, restoreStaged } from '../outcomes/outcome-store.js'
import { checkKeptEnd, RestoreDeltas, type RestoredPartition } from './restore-deltas.js'
import { removePartition } from './partition-removals.js'
import { deleteParts } from './stored-parts.js'

export interface RestoredContent {
  /** Stored batches before this offset match the snapshot, and are kept. `undefined` keeps none. */
  readonly keepTo: number | undefined
  /** The snapshot's record batches that the database does not have yet, in chunks. */
  readonly batches: AsyncIterable<readonly StoredBatch[]>
  /** If absent, the partition is left without outcomes. */
  readonly outcomes?: RestoredOutcomes | undefined
}

/** Limits of one transaction, which always deletes at least one batch. */
const PIECE_BATCHES = 5_000
const PIECE_BYTES = 32 * 1024 * 1024

/**
 * Replaces a stored partition with a snapshot. If the snapshot's batches come in one chunk, they are written in one
 * transaction with the state. Otherwise each chunk gets its own transaction and survives a crash, and the partition is
 * complete only when the returned promise resolves.
 */
export async function restorePartition(
  {
    db,
    clock,
    firstRestores,
  }: { readonly db: Database; readonly clock: Clock; readonly firstRestores: FirstRestores },
  partition: RestoredPartition,
  { keepTo, batches, outcomes }: RestoredContent,
): Promise<void> {
  const pieces = batches[Symbol.asyncIterator]()
  const first = await pieces.next()
  const second = first.done === true ? first : await pieces.next()
  const hasOutcomes = outcomes !== undefined && outcomes.kept.size + outcomes.stagedCount > 0
  const isSimple = second.done === true && keepTo === undefined && !hasOutcomes
  if (isSimple && (await firstRestores.store(partition, first.done === true ? [] : first.value))) return
  const put = async (target: Database, step: RunStep): Promise<void> => {
    const restore = new Restore(target, step, partition, clock)
    const deltas = new RestoreDeltas(partition, keepTo)
    await restore.begin(keepTo)
    for (let piece = first, next = second; piece.done !== true; piece = next, next = await pieces.next())
      if (piece.value.length > 0) await restore.add(deltas.next(piece.value))
    await restore.replaceOutcomes(outcomes)
    await restore.finish(deltas.last())
  }
  if (second.done === true)
    await db.transaction().execute((transaction) => put(transaction, (step) => step(transaction)))
  else await put(db, (step) => db.transaction().execute(step))
  // If this cleanup fails, it is repeated at the next start or the next copy.
  await new CopiedBatches(db).remove(partition.groupId).catch(() => undefined)
}

/** Runs one step of a restore, either in its own transaction or in one that all steps share. */
type RunStep = <T>(step: (transaction: Transaction<Tables>) => Promise<T>) => Promise<T>

class Restore {
  readonly #db: Database
  readonly #step: RunStep
  readonly #partition: RestoredPartition
  readonly #clock: Clock

  constructor(db: Database, step: RunStep, partition: RestoredPartition, clock: Clock) {
    this.#db = db
    this.#clock = clock
    this.#step = step
    this.#partition = partition
  }

  /** Deletes all of the partition's data except its outcomes and the batches before `keepTo`. */
  async begin(keepTo: number | undefined): Promise<void> {
    const { groupId } = this.#partition
    if (keepTo === undefined) {
      await this.#step((transaction) => beginAnew(transaction, this.#partition))
      await new LeftoverBatches(this.#db).deleteOf([groupId])
      return
    }
    await this.#step((transaction) => markRestoring(transaction, this.#partition, keepTo))
    while (await this.#step((transaction) => cutPiece(transaction, groupId, keepTo)));
    await this.#step(async (transaction) => {
      // Otherwise a slice move could hide the last batch.
      await sql`SELECT FROM partition_state WHERE group_id = ${groupId} FOR UPDATE`.execute(transaction)
      const { latest_timestamp, end_bytes, slice } = await lastBefore(transaction, groupId, keepTo)
      await transaction
        .updateTable('partition_state')
        .set({ latest_timestamp, end_bytes, slice })
        .where('group_id', '=', groupId)
        .execute()
    })
  }

  async add(delta: PartitionDelta): Promise<void> {
    const { groupId, nextOffset } = delta
    await this.#step(async (transaction) => {
      await writeDeltas(transaction, [delta], this.#clock)
      await new CopiedBatches(transaction).removeBefore(groupId, nextOffset)
    })
  }

  async replaceOutcomes(outcomes: RestoredOutcomes | undefined): Promise<void> {
    const { groupId } = this.#partition
    await this.#step((transaction) => keepOutcomes(transaction, groupId, outcomes?.kept ?? new Map()))
    for (let number = 0; number < (outcomes?.stagedCount ?? 0); number++)
      await this.#step((transaction) => restoreStaged(transaction, groupId, number))
  }

  /** Writes the snapshot's state, which completes the restore. */
  async finish(delta: PartitionDelta): Promise<void> {
    const { groupId, configuration } = this.#partition
    await this.#step(async (transaction) => {
      await transaction
        .updateTable('partition_state')
        .set({
          applied_index: delta.previousIndex,
          stable_offset: null,
          dropped_aborts_end: null,
          replaced_index: delta.appliedIndex,
        })
        .where('group_id', '=', groupId)
        .execute()
      await writeDeltas(transaction, [delta], this.#clock)
      await transaction
        .updateTable('partition_state')
        .set({
          configuration: Buffer.from(configuration),
          log_configuration: Buffer.from(configuration),
        })
        .where('group_id', '=', groupId)
        .execute()
    })
  }
}

/** Deletes the partition's state and batches, and marks it as being restored. */
async function beginAnew(
  transaction: Transaction<Tables>,
  { groupId, topic, number, state: { logStart } }: RestoredPartition,
): Promise<void> {
  await removePartition(transaction, groupId)
  await sql`
    INSERT INTO partition_state (group_id, topic, number, applied_index, applied_term, next_offset, log_start)
    VALUES (${groupId}, ${topic}, ${number}, ${RESTORING_INDEX}, 0, ${logStart}, ${logStart})`.execute(
    transaction,
  )
}

/** Marks the partition as being restored, and deletes its state but not its batches. */
async function markRestoring(
  transaction: Transaction<Tables>,
  { groupId, topic, number }: RestoredPartition,
  keepTo: number,
): Promise<void> {
  // Locks the state row first, so that a concurrent slice move waits.
  await sql`SELECT FROM partition_state WHERE group_id = ${groupId} FOR UPDATE`.execute(transaction)
  const newest = inSlices(await slicesOf(transaction, groupId, { from: Number.MAX_SAFE_INTEGER }))
  await transaction
    .updateTable('partition_state')
    .set({
      topic,
      number,
      applied_index: RESTORING_INDEX,
      configuration: null,
      log_configuration: null,
      closed: false,
      // An outdated row ends before the stored batches, which must all be cut off.
      next_offset: sql`GREATEST(next_offset, (SELECT max(base_offset) + 1 FROM record_batches WHERE group_id = ${groupId} AND ${newest}))`,
      // SQL must not show the batches without their aborted ranges.
      stable_offset: sql`CASE WHEN dropped_aborts_end IS NOT NULL THEN 0 END`,
    })
    .where('group_id', '=', groupId)
    .execute()
  const { last_offset } = await lastBefore(transaction, groupId, keepTo)
  checkKeptEnd(groupId, last_offset, keepTo)
  await deleteParts(transaction, groupId)
}

/** Deletes one chunk of the newest batches after `keepTo`. Returns false if there are none. */
async function cutPiece(transaction: Transaction<Tables>, groupId: number, keepTo: number): Promise<boolean> {
  const { next_offset: end } = await transaction
    .selectFrom('partition_state')
    .select('next_offset')
    .where('group_id', '=', groupId)
    .forUpdate()
    .executeTakeFirstOrThrow()
  if (end <= keepTo) return false
  const range = await rangeAt(transaction, groupId, end - 1)
  const slice = range?.slice ?? null
  const from = Math.max(keepTo, range?.firstOffset ?? 0)
  const { rows } = await sql<{ first: number | null }>`
    SELECT min(base_offset) AS first
    FROM (
      SELECT base_offset, sum(octet_length(bytes)) OVER (ORDER BY base_offset DESC) AS size_so_far,
        row_number() OVER (ORDER BY base_offset DESC) AS position
      FROM (
        SELECT base_offset, bytes FROM record_batches
        WHERE group_id = ${groupId} AND slice = ${slice} AND base_offset >= ${from}
        ORDER BY base_offset DESC LIMIT ${PIECE_BATCHES}
      ) AS candidate
    ) AS sized
    WHERE position = 1 OR size_so_far <= ${PIECE_BYTES}`.execute(transaction)
  const first = rows[0]?.first ?? from
  await sql`
    DELETE FROM record_batches
    WHERE slice = ${slice} AND ${beginsIn(groupId, first, Number.MAX_SAFE_INTEGER)}`.execute(transaction)
  await transaction
    .deleteFrom('batch_ranges')
    .where('group_id', '=', groupId)
    .where('first_offset', '>=', first)
    .execute()
  await transaction
    .updateTable('partition_state')
    .set({ next_offset: first })
    .where('group_id', '=', groupId)
    .execute()
  return true
}

async function lastBefore(transaction: Transaction<Tables>, groupId: number, offset: number) {
  const batch = await batchAt(transaction, groupId, offset - 1)
  if (batch === undefined) throw new Error(`Raft group ${groupId} has no batch before offset ${offset}`)
  return batch
}
