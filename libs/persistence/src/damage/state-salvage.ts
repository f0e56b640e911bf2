import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { RESTORING_INDEX } from '../connection/restoring-index.js'
import { areReadable, lockTable, rewriteTable, salvaging } from './readable-rows.js'

export interface StateOwner {
  /** The Raft groups in this broker's write-ahead log. */
  groupIds(): Iterable<number>
  /** Returns true if a partition's state is obsolete, or can be copied from another broker. */
  isReplaceable(groupId: number): Promise<boolean>
}

export interface StateSalvage {
  /** The partitions whose state was discarded. They are marked as incompletely restored, and keep their batches. */
  readonly discarded?: readonly number[]
  /** The partitions whose state has no other copy. The table is then left as it is. */
  readonly irreplaceable?: readonly number[]
}

/** Rewrites a state table without the partitions that have unreadable rows in it. */
export async function salvageState(db: Database, table: string, owner: StateOwner): Promise<StateSalvage> {
  const lost = await salvaging(db, async (transaction) =>
    unreadableOf(transaction, table, await groupIdsOf(transaction, table, owner)),
  )
  const isDerived = table === 'batch_ranges'
  const irreplaceable: number[] = []
  for (const groupId of isDerived ? [] : lost)
    if (!(await owner.isReplaceable(groupId))) irreplaceable.push(groupId)
  if (irreplaceable.length > 0) return { irreplaceable }
  await salvaging(db, async (transaction) => {
    // Every flush locks this table first.
    await lockTable(transaction, 'partition_state')
    await lockTable(transaction, table)
    const intact = (await groupIdsOf(transaction, table, owner)).filter((groupId) => !lost.includes(groupId))
    const restoreKeys = await dropForeignKeys(transaction, table)
    await rewriteTable(transaction, table, (kept) =>
      sql`INSERT INTO ${sql.table(kept)} SELECT * FROM ${sql.table(table)} WHERE group_id = ANY(${intact}::integer[])`.execute(
        transaction,
      ),
    )
    if (table === 'partition_state') await insertPlaceholders(transaction, lost)
    await (isDerived ? rebuildRanges(transaction, lost) : markIncomplete(transaction, lost))
    await restoreKeys()
  })
  return isDerived ? {} : { discarded: lost }
}

async function groupIdsOf(
  transaction: Database,
  table: string,
  owner: StateOwner,
): Promise<readonly number[]> {
  const other = table === 'partition_state' ? 'batch_ranges' : 'partition_state'
  const isOtherReadable = await areReadable(transaction, other, sql`true`)
  // The rewrite would lose the rows of a partition that is missing from the list.
  if (!isOtherReadable && other === 'partition_state')
    throw new Error('the table partition_state is damaged too')
  const stored = isOtherReadable
    ? await transaction.selectFrom(other).select('group_id').distinct().execute()
    : []
  return [...new Set([...owner.groupIds(), ...stored.map((row) => row.group_id)])]
}

async function unreadableOf(
  transaction: Database,
  table: string,
  groupIds: readonly number[],
): Promise<readonly number[]> {
  if (await areReadable(transaction, table, sql`group_id = ANY(${groupIds}::integer[])`)) return []
  if (groupIds.length <= 1) return groupIds
  const middle = groupIds.length >> 1
  const first = await unreadableOf(transaction, table, groupIds.slice(0, middle))
  return [...first, ...(await unreadableOf(transaction, table, groupIds.slice(middle)))]
}

/** A referenced table cannot be truncated. Returns the function that adds the keys again. */
async function dropForeignKeys(transaction: Database, table: string): Promise<() => Promise<void>> {
  const { rows: keys } = await sql<{ child: string; name: string; definition: string }>`
    SELECT relname::text AS child, conname::text AS name, pg_get_constraintdef(key.oid) AS definition
    FROM pg_constraint AS key JOIN pg_class ON pg_class.oid = conrelid WHERE confrelid = ${table}::regclass`.execute(
    transaction,
  )
  for (const { child, name } of keys)
    await sql`ALTER TABLE ${sql.table(child)} DROP CONSTRAINT ${sql.id(name)}`.execute(transaction)
  return async () => {
    // A validation would fail if the referencing table is damaged too.
    for (const { child, name, definition } of keys)
      await sql`ALTER TABLE ${sql.table(child)} ADD CONSTRAINT ${sql.id(name)} ${sql.raw(definition.replace(/( NOT VALID)?$/, ' NOT VALID'))}`.execute(
        transaction,
      )
  }
}

/** The rows keep the partitions' batches visible, so that the restore can compare them instead of copying them. */
async function insertPlaceholders(transaction: Database, groupIds: readonly number[]): Promise<void> {
  await sql`
    INSERT INTO partition_state (group_id, topic, number, applied_index, applied_term, next_offset, log_start, stable_offset,
      dropped_aborts_end, compacted)
    SELECT id, '', 0, ${RESTORING_INDEX}, 0,
      coalesce((SELECT last_offset + 1 FROM record_batches WHERE group_id = id ORDER BY base_offset DESC LIMIT 1), 0),
      coalesce((SELECT min(base_offset) FROM record_batches WHERE group_id = id), 0), 0, 0, true
    FROM unnest(${groupIds}::integer[]) AS id`.execute(transaction)
}

async function markIncomplete(transaction: Database, groupIds: readonly number[]): Promise<void> {
  // SQL must not show the batches without their aborted ranges.
  await sql`
    UPDATE partition_state SET applied_index = ${RESTORING_INDEX}, configuration = NULL,
      stable_offset = CASE WHEN dropped_aborts_end IS NOT NULL THEN 0 END
    WHERE group_id = ANY(${groupIds}::integer[])`.execute(transaction)
}

async function rebuildRanges(transaction: Database, groupIds: readonly number[]): Promise<void> {
  for (const groupId of groupIds) {
    await sql`
      INSERT INTO batch_ranges (group_id, first_offset, slice)
      SELECT group_id, base_offset, slice
      FROM (
        SELECT group_id, base_offset, batch.slice, lag(batch.slice) OVER (ORDER BY base_offset) AS previous
        FROM record_batches AS batch JOIN partition_state USING (group_id)
        WHERE group_id = ${groupId} AND last_offset >= log_start
      ) AS batch
      WHERE previous IS DISTINCT FROM slice`.execute(transaction)
    await sql`
      UPDATE partition_state
      SET slice = (SELECT slice FROM batch_ranges WHERE group_id = ${groupId} ORDER BY first_offset DESC LIMIT 1)
      WHERE group_id = ${groupId}`.execute(transaction)
  }
}
