import { sql } from 'kysely'
import type { Database } from '../connection/database.js'

/** Followed by the slice's number and the table's oid. */
export const QUARANTINE_PREFIX = 'quarantined_batches_'

/** Returns the salvaged slices that may still have gaps. */
export async function quarantinedSlices(db: Database): Promise<readonly number[]> {
  return (await quarantinedTables(db)).map(({ slice }) => slice)
}

/** Returns the damaged tables that salvaged slices have replaced. */
export async function quarantinedTables(
  db: Database,
): Promise<readonly { readonly name: string; readonly slice: number }[]> {
  const { rows } = await sql<{ name: string }>`
    SELECT relname::text AS name FROM pg_class
    WHERE relnamespace = current_schema::regnamespace AND relkind = 'r' AND starts_with(relname, ${QUARANTINE_PREFIX})`.execute(
    db,
  )
  return rows.map(({ name }) => ({ name, slice: Number.parseInt(name.slice(QUARANTINE_PREFIX.length), 10) }))
}
