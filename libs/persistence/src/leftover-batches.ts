import { sql, type Transaction } from 'kysely'
import { deleteBatches } from './batch-deletion.js'
import type { Database } from './database.js'
import type { Tables } from './tables.js'

/** Batches of partitions that were deleted or moved away: nobody sees them, and they are deleted in pieces. */
export class LeftoverBatches {
  /** Deletes all of them, or as many as it can before the signal is aborted; what is deleted stays deleted. */
  async delete(db: Database, signal: AbortSignal): Promise<void> {
    // The newest first: a slice that is not, and of which nothing else is left, is dropped as a whole meanwhile.
    for (;;) {
      const next = await db
        .selectFrom('leftover_batches')
        .selectAll()
        .orderBy('slice', 'desc')
        .orderBy('group_id')
        .limit(1)
        .executeTakeFirst()
      if (next === undefined || !(await deleteOne(db, next, signal))) return
    }
  }

  /** Deletes those of partitions that come back: to be awaited before anything new of them is stored. */
  async deleteOf(db: Database, groupIds: readonly number[]): Promise<void> {
    const { rows } = await sql<Tables['leftover_batches']>`
      SELECT group_id, slice FROM leftover_batches WHERE group_id = ANY(${groupIds}::integer[])`.execute(db)
    for (const row of rows) await deleteOne(db, row)
  }
}

/** Removes a partition: nobody finds anything of it any more, and its batches are left over. */
export async function removePartition(transaction: Transaction<Tables>, groupId: number): Promise<void> {
  // First of all: what moves batches waits here.
  await sql`SELECT FROM partition_state WHERE group_id = ${groupId} FOR UPDATE`.execute(transaction)
  await sql`
    INSERT INTO leftover_batches (group_id, slice)
    SELECT DISTINCT group_id, slice FROM batch_ranges WHERE group_id = ${groupId}
    ON CONFLICT DO NOTHING`.execute(transaction)
  for (const table of [
    'consumer_cursors',
    'consumer_leases',
    'producer_sequences',
    'partition_state',
  ] as const)
    await transaction.deleteFrom(table).where('group_id', '=', groupId).execute()
}

async function deleteOne(
  db: Database,
  { group_id, slice }: Tables['leftover_batches'],
  signal?: AbortSignal,
): Promise<boolean> {
  const batches = sql`record_batches WHERE group_id = ${group_id} AND slice = ${slice}`
  if (!(await deleteBatches(db, batches, signal))) return false
  await db
    .deleteFrom('leftover_batches')
    .where('group_id', '=', group_id)
    .where('slice', '=', slice)
    .execute()
  return true
}
