import { BrokerError } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { RESTORING_INDEX } from '../connection/restoring-index.js'
import { STATE_TABLES } from '../partition-state/state-tables.js'
import { isProven } from '../proofs/proven-tables.js'
import { checkRows, incompleteScopes, reseal, withoutProofs } from '../proofs/row-proofs.js'
import { recoverProofs } from './proof-recovery.js'
import { areReadable, copyReadableRows, lockTable, rewriteTable, salvaging } from './readable-rows.js'
import { type DamagedTable, salvageTable, type StateOwner, type StateSalvage } from './salvage-decision.js'
import { lossesOf } from './state-losses.js'
import { quarantineState, rereadState } from './state-quarantine.js'
import { checkRoom } from '../connection/repair-room.js'

/** Repairs the partitions that have unreadable, missing or altered rows in a state table. */
export async function salvageState(db: Database, name: string, owner: StateOwner): Promise<StateSalvage> {
  const table = damagedTable(db, name, () => owner.groupIds())
  if (name !== 'batch_ranges') {
    await rereadState(db, owner.groupIds())
    for (const [groupId, loss] of await table.losses())
      if (loss === 'incomplete') await recoverProofs(db, groupId, owner.local?.flushedIndex?.(groupId) ?? 0)
    return salvageTable(table, owner)
  }
  // The ranges are derived from the batches.
  await table.rewrite({ discarded: [...(await table.losses()).keys()], damaged: [] })
  return {}
}

export async function dropUnreadableState(
  db: Database,
  name: string,
  logged: readonly number[],
): Promise<void> {
  const table = damagedTable(db, name, () => logged)
  const losses = await table.losses()
  if ([...losses.values()].includes('failed-read'))
    throw new BrokerError(
      'STATE_DAMAGED',
      `Reads of ${name} fail with I/O errors, so its rows may be intact. Repair the disk, or run "sluice backup <directory> --allow-incomplete" and restore that backup on another one.`,
      { outcome: 'no' },
    )
  await table.rewrite({ discarded: [], damaged: [...losses.keys()] })
}

function damagedTable(db: Database, table: string, logged: () => Iterable<number>): DamagedTable {
  invariant(STATE_TABLES.includes(table), `${table} is a state table`)
  return {
    name: table,
    losses: async () =>
      lossesOf(db, table, await salvaging(db, (transaction) => groupIdsOf(transaction, table, logged()))),

    reindex: (scopes) =>
      salvaging(db, async (transaction) => {
        const where = sql`ctid > '(0,0)' AND group_id + 0 = ANY(${scopes}::integer[])`
        if (!isProven(table) || !(await areReadable(transaction, table, where))) return false
        const unindexed = await incompleteScopes(transaction, table, { scopes, where })
        if ((await incompleteScopes(transaction, table, { scopes })).every((id) => unindexed.includes(id)))
          return false
        await checkRoom(transaction, table, 'reindex')
        await sql`REINDEX TABLE ${sql.table(table)}`.execute(transaction)
        return true
      }),

    rewrite: ({ discarded, damaged }) =>
      salvaging(db, async (transaction) => {
        // Every flush locks this table first.
        await lockTable(transaction, 'partition_state')
        await lockTable(transaction, table)
        const lost = new Set([...discarded, ...damaged])
        invariant(lost.size === discarded.length + damaged.length, 'no partition is both discarded and kept')
        const intact = (await groupIdsOf(transaction, table, logged())).filter(
          (groupId) => !lost.has(groupId),
        )
        const restoreKeys = await dropForeignKeys(transaction, table)
        await withoutProofs(transaction, () => keepRows(transaction, table, { intact, damaged }))
        // Until the commit, the old files still have any row that the copy lacks.
        if (isProven(table)) await checkRows(transaction, table, { scopes: intact })
        if (table === 'partition_state') await insertPlaceholders(transaction, discarded)
        await (table === 'batch_ranges' ? rebuildRanges : markIncomplete)(transaction, discarded)
        if (isProven(table)) await reseal(transaction, [table], discarded)
        await restoreKeys()
      }),
  }
}

function keepRows(
  transaction: Database,
  table: string,
  { intact, damaged }: { readonly intact: readonly number[]; readonly damaged: readonly number[] },
): Promise<void> {
  return rewriteTable(transaction, table, async (kept) => {
    let hasUnread = false
    if (damaged.length > 0) {
      hasUnread = (await copyReadableRows(transaction, { from: table, to: kept })) !== 'complete'
      await sql`DELETE FROM ${sql.table(kept)} WHERE group_id <> ALL(${damaged}::integer[])`.execute(
        transaction,
      )
    }
    if (intact.length > 0)
      await sql`
        INSERT INTO ${sql.table(kept)} SELECT * FROM ${sql.table(table)}
        WHERE group_id = ANY(${intact}::integer[]) AND group_id + 0 = ANY(${intact}::integer[])`.execute(
        transaction,
      )
    if (hasUnread) await quarantineState(transaction, table)
  })
}

/** The rewrite loses the rows of a partition that is missing from this list. */
async function groupIdsOf(
  transaction: Database,
  table: string,
  logged: Iterable<number>,
): Promise<readonly number[]> {
  const other = table === 'partition_state' ? 'batch_ranges' : 'partition_state'
  const isOtherReadable = await areReadable(transaction, other, sql`true`)
  if (!isOtherReadable && other === 'partition_state')
    throw new Error('the table partition_state is damaged too')
  const { rows } = await sql<{ scope: number }>`
    SELECT DISTINCT scope FROM row_proofs WHERE table_name = ${table}
    ${isOtherReadable ? sql`UNION SELECT group_id FROM ${sql.table(other)}` : sql``}`.execute(transaction)
  return [...new Set([...logged, ...rows.map(({ scope }) => scope)])]
}

/** A referenced table cannot be truncated, and a referenced row may be lost. Returns the function that adds the keys again. */
async function dropForeignKeys(transaction: Database, table: string): Promise<() => Promise<void>> {
  const { rows: keys } = await sql<{ child: string; name: string; definition: string }>`
    SELECT relname::text AS child, conname::text AS name, pg_get_constraintdef(key.oid) AS definition
    FROM pg_constraint AS key JOIN pg_class ON pg_class.oid = conrelid
    WHERE contype = 'f' AND ${table}::regclass IN (confrelid, conrelid)`.execute(transaction)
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
export async function insertPlaceholders(transaction: Database, groupIds: readonly number[]): Promise<void> {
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
