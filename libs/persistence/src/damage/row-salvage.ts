import { invariant } from '@sluice/foundation'
import { sql } from 'kysely'
import { tablesWithPrefix } from '../batches/quarantined-slices.js'
import type { Database } from '../connection/database.js'
import { isProven } from '../proofs/proven-tables.js'
import { replaceWithEmpty, withReadableRows } from './quarantine.js'
import { type Readability, salvaging } from './readable-rows.js'

/** Nothing can rebuild their rows, and a row that returns late does no harm. */
export const MERGED_TABLES = ['audit_events', 'removed_groups', 'dropped_replicas']

/** Followed by the name and the oid of the table. */
const PREFIX = 'quarantined_rows_'

/** Replaces one of the `MERGED_TABLES` with its readable rows, and keeps the old table if it has others. */
export function salvageRows(db: Database, table: string): Promise<void> {
  invariant(MERGED_TABLES.includes(table), `rows may return late to ${table}`)
  return salvaging(db, async (transaction) => {
    const name = await replaceWithEmpty(transaction, table, PREFIX)
    if (isProven(table)) await sql`SELECT prove_whole_table(${table})`.execute(transaction)
    if ((await merge(transaction, name)) === 'complete')
      await sql`DROP TABLE ${sql.table(name)}`.execute(transaction)
  })
}

/**
 * Reads the quarantined tables again, and drops those that were read completely. Returns true if any remain.
 * @param dropsInvalid also drops a table whose remaining pages are invalid or missing, but never one with an I/O error
 */
export async function rereadRows(db: Database, dropsInvalid: boolean): Promise<boolean> {
  let hasMore = false
  for (const name of await tablesWithPrefix(db, PREFIX)) {
    const readability = await salvaging(db, (transaction) => merge(transaction, name))
    if (readability === 'complete' || (readability === 'invalid' && dropsInvalid))
      await sql`DROP TABLE ${sql.table(name)}`.execute(db)
    else hasMore = true
  }
  return hasMore
}

function merge(transaction: Database, name: string): Promise<Readability> {
  const target = sql.table(name.slice(PREFIX.length, name.lastIndexOf('_')))
  return withReadableRows(transaction, { name }, ({ table, columns }) => {
    const list = sql.join(columns.map((column) => sql.id(column)))
    return sql`INSERT INTO ${target} (${list}) SELECT ${list} FROM ${table} ON CONFLICT DO NOTHING`.execute(
      transaction,
    )
  })
}
