import { sql } from 'kysely'
import type { Database } from '../connection/database.js'

/** The prefix of every table that a repair has taken out of use. */
export const QUARANTINED = 'quarantined_'
/** Followed by the slice's number and the table's oid. */
export const QUARANTINE_PREFIX = 'quarantined_batches_'
/** Followed by the kind of rows, the Raft group id and the table's oid. The database lacks nothing without these tables. */
export const REPLACED_PREFIX = 'quarantined_replaced_'

/** Returns the salvaged slices that may still have gaps. */
export async function quarantinedSlices(db: Database): Promise<readonly number[]> {
  return (await quarantinedTables(db)).map(({ slice }) => slice)
}

/** Returns the damaged tables that salvaged slices have replaced. */
export async function quarantinedTables(
  db: Database,
): Promise<readonly { readonly name: string; readonly slice: number }[]> {
  const names = await tablesWithPrefix(db, QUARANTINE_PREFIX)
  return names.map((name) => ({ name, slice: Number.parseInt(name.slice(QUARANTINE_PREFIX.length), 10) }))
}

/** Returns the newest table first. */
export async function tablesWithPrefix(db: Database, prefix: string): Promise<readonly string[]> {
  const { rows } = await sql<{ name: string }>`
    SELECT relname::text AS name FROM pg_class
    WHERE relnamespace = current_schema::regnamespace AND relkind = 'r' AND starts_with(relname, ${prefix})
    ORDER BY oid DESC`.execute(db)
  return rows.map(({ name }) => name)
}
