import type { Clock } from '@sluice/foundation'
import { damagedRelationOf, isDamage, isMalformed } from '../connection/damage-error.js'
import type { Database } from '../connection/database.js'
import { PartitionStore } from '../partition-state/partition-store.js'
import { PROVEN_STATE_TABLES } from '../partition-state/state-tables.js'
import { checkRows } from '../proofs/row-proofs.js'
import type { DamagedRelation } from './damaged-relations.js'
import { inspectTable } from './small-tables.js'

/**
 * Checks a salvaged table, and describes the damage that it still has.
 * @param failedScope a partition that had failed its check. It is loaded, because a load compares the proofs by other means.
 */
export async function damageAfterSalvage(
  db: Database,
  { table, isIndex }: DamagedRelation,
  { failedScope, clock }: { readonly failedScope: number | undefined; readonly clock: Clock },
): Promise<string | undefined> {
  const [damage] = await inspectTable(db, table)
  const stateTable = PROVEN_STATE_TABLES.find((name) => name === table)
  if (damage !== undefined || isIndex || stateTable === undefined) return damage
  try {
    await checkRows(db, stateTable, {})
    if (failedScope !== undefined) await new PartitionStore(db, clock).loadAll([failedScope])
  } catch (error) {
    if (!isDamage(error) && !isMalformed(error)) throw error
    // Other damage has its own repair.
    if (isDamage(error) && damagedRelationOf(error) === table) return error.message
  }
  return undefined
}
