import { sql } from 'kysely'
import { isDamage } from '../connection/damage-error.js'
import type { Database } from '../connection/database.js'
import { PROVEN_STATE_TABLES, withLostProofs } from '../partition-state/state-tables.js'
import { childrenOf } from '../proofs/proven-tables.js'
import { incompleteScopes, reseal } from '../proofs/row-proofs.js'
import { salvaging } from './readable-rows.js'

/** True if the row `state` of `partition_state` is older than its batches. */
export const IS_BEHIND_BATCHES = sql<boolean>`EXISTS (
  SELECT FROM record_batches WHERE group_id = state.group_id AND base_offset >= state.next_offset)`

/**
 * Recomputes a partition's proofs if its seal or its parent proof shows that the rows are intact.
 * @param flushedIndex a state before this index is outdated, even if it matches its seal
 */
export async function recoverProofs(db: Database, groupId: number, flushedIndex: number): Promise<void> {
  const children = childrenOf('partition_state')
  const sums = children.map(
    (table) =>
      sql`(SELECT coalesce(sum(row_hash(r)), 0) FROM ${sql.table(table)} AS r WHERE group_id = ${groupId})`,
  )
  await salvaging(db, async (transaction) => {
    await sql`SELECT FROM partition_state WHERE group_id = ${groupId} FOR UPDATE`.execute(transaction)
    // An outdated page can bring back a second version of the row. A seal proves only its own.
    const { rows } = await sql<{ isSealed: boolean; matchesParent: boolean }>`
      WITH children AS MATERIALIZED (SELECT ${sql.join(sums, sql` + `)} AS total)
      SELECT EXISTS (
        SELECT FROM partition_state AS state
        WHERE group_id = ${groupId} AND seal = to_digest(total + row_hash(state))
          AND applied_index >= ${flushedIndex} AND NOT ${IS_BEHIND_BATCHES}
      ) AND (SELECT count(*) FROM partition_state WHERE group_id = ${groupId}) = 1 AS "isSealed", EXISTS (
        SELECT FROM row_proofs
        WHERE scope = ${groupId} AND table_name = 'partition_state' AND row_count = 1 AND children_digest = to_digest(total)
      ) AS "matchesParent" FROM children`.execute(transaction)
    const { isSealed, matchesParent } = rows[0]!
    if (isSealed || matchesParent)
      await reseal(transaction, isSealed ? PROVEN_STATE_TABLES : children, [groupId])
  }).catch((error: unknown) => {
    // Unreadable rows prove nothing.
    if (!isDamage(error)) throw error
  })
}

/** Returns true if a partition's proofs may be lost or outdated, so that even a table that matches them may lack rows. */
export async function areProofsInDoubt(db: Database, groupId: number): Promise<boolean> {
  if ((await withLostProofs(db, [groupId])).length > 0) return true
  if ((await incompleteScopes(db, 'partition_state', { scopes: [groupId] })).length === 0) return false
  // The row is at fault if it is missing, a placeholder or outdated.
  const { rows } = await sql`
    SELECT FROM partition_state AS state WHERE group_id = ${groupId} AND topic <> '' AND NOT ${IS_BEHIND_BATCHES}
    UNION ALL SELECT FROM row_proofs WHERE scope = ${groupId} AND table_name = 'partition_state' AND row_count <> 1`.execute(
    db,
  )
  return rows.length > 0
}
