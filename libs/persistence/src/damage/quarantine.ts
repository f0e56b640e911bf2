import { type RawBuilder, sql } from 'kysely'
import { tablesWithPrefix } from '../batches/quarantined-slices.js'
import type { Database } from '../connection/database.js'
import { isProven } from '../proofs/proven-tables.js'
import { areReadable, copyReadableRows, lockTable, type Readability, succeeds } from './readable-rows.js'
import { checkRoomFor } from '../connection/repair-room.js'

/** The table that holds the rows of `withReadableRows`. */
const REREAD = 'reread_rows'
const QUARANTINED_MAX = 32

/**
 * Takes a table out of use, without changing its pages. Its indexes are dropped, because a damaged one fails every query.
 * @returns its new name, which ends with its oid, and the statements that create the indexes under the old name
 */
export async function quarantine(
  transaction: Database,
  table: string,
  prefix: string,
): Promise<{ readonly name: string; readonly indexes: readonly string[] }> {
  const { rows: indexes } = await sql<{ drop: string; create: string }>`
    SELECT
      coalesce(altered || ' DROP CONSTRAINT ' || quote_ident(conname), 'DROP INDEX ' || indexrelid::regclass) AS drop,
      coalesce(
        altered || ' ADD CONSTRAINT ' || quote_ident(conname) || ' ' || pg_get_constraintdef(key.oid), pg_get_indexdef(indexrelid)
      ) AS create
    FROM pg_index LEFT JOIN pg_constraint AS key ON conindid = indexrelid AND conrelid = indrelid,
      concat('ALTER TABLE ', indrelid::regclass) AS altered
    WHERE indrelid = ${table}::regclass`.execute(transaction)
  for (const { drop } of indexes) await sql.raw(drop).execute(transaction)
  const { rows } = await sql<{ oid: number }>`SELECT ${table}::regclass::oid AS oid`.execute(transaction)
  const name = `${prefix}_${rows[0]!.oid}`
  await sql`
    ALTER TABLE ${sql.table(table)} SET (autovacuum_enabled = off, toast.autovacuum_enabled = off);
    ALTER TABLE ${sql.table(table)} RENAME TO ${sql.table(name)}`.execute(transaction)
  return { name, indexes: indexes.map(({ create }) => create) }
}

/** Quarantines a table that has no foreign keys, and creates an empty one in its place. Returns the old table's new name. */
export async function replaceWithEmpty(
  transaction: Database,
  table: string,
  prefix: string,
): Promise<string> {
  if ((await tablesWithPrefix(transaction, prefix)).length >= QUARANTINED_MAX)
    throw new Error(
      `${QUARANTINED_MAX} tables named ${prefix}… are still unreadable: repair the disk, or drop them`,
    )
  await lockTable(transaction, table)
  const { rows: grants } = await sql<{ statement: string }>`
    SELECT format('GRANT %s ON %I TO %s', privilege_type, relname, coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC')) AS statement
    FROM pg_class, aclexplode(relacl) WHERE oid = ${table}::regclass`.execute(transaction)
  // The users' views would otherwise follow the renamed table.
  const { rows: views } = await sql<{ statement: string }>`
    SELECT DISTINCT format('CREATE OR REPLACE VIEW %s %s AS %s', ev_class::regclass,
      'WITH (' || array_to_string(reloptions, ',') || ')', pg_get_viewdef(ev_class)) AS statement
    FROM pg_depend JOIN pg_rewrite ON pg_rewrite.oid = objid JOIN pg_class ON pg_class.oid = ev_class
    WHERE classid = 'pg_rewrite'::regclass AND refobjid = ${table}::regclass AND relkind = 'v'`.execute(
    transaction,
  )
  const { rows: definitions } = await sql<{ statement: string }>`
    SELECT pg_get_triggerdef(oid) AS statement FROM pg_trigger WHERE tgrelid = ${table}::regclass AND NOT tgisinternal
    UNION ALL SELECT pg_get_functiondef(oid) FROM pg_proc
      WHERE proname IN ('row_hash', 'row_scope', 'row_bucket') AND proargtypes[0] = ${table}::regtype
    UNION ALL SELECT format('ALTER TABLE %I SET (%s)', relname, array_to_string(reloptions, ',')) FROM pg_class
      WHERE oid = ${table}::regclass AND reloptions IS NOT NULL`.execute(transaction)
  // These functions would follow the renamed table too.
  if (isProven(table))
    await sql
      .raw(`DROP FUNCTION row_hash(${table}), row_scope(${table}), row_bucket(${table})`)
      .execute(transaction)
  const { name, indexes } = await quarantine(transaction, table, prefix + table)
  await sql`CREATE TABLE ${sql.table(table)} (LIKE ${sql.table(name)} INCLUDING ALL)`.execute(transaction)
  for (const statement of [...indexes, ...[...grants, ...views, ...definitions].map((row) => row.statement)])
    await sql.raw(statement).execute(transaction)
  return name
}

export interface ReadableRows {
  readonly table: RawBuilder<unknown>
  /** A quarantined table lacks the columns that later migrations have added. */
  readonly columns: readonly string[]
}

/** Reads a quarantined table, and passes a copy of its readable rows to `use`. Call it within `salvaging`. */
export async function withReadableRows(
  transaction: Database,
  { name, where = sql`true` }: { readonly name: string; readonly where?: RawBuilder<unknown> },
  use: (rows: ReadableRows) => Promise<unknown>,
): Promise<Readability> {
  const table = sql.table(REREAD)
  // Its only index is that of its TOAST table.
  if (!(await areReadable(transaction, name, where)))
    await succeeds(transaction, sql`REINDEX TABLE ${sql.table(name)}`)
  await sql`CREATE UNLOGGED TABLE ${table} (LIKE ${sql.table(name)} INCLUDING STORAGE)`.execute(transaction)
  let insertedBytes = 0
  const beforeWrite = (scratchBytes: number): Promise<void> => {
    insertedBytes += scratchBytes
    return checkRoomFor(transaction, name, { insertedBytes, scratchBytes })
  }
  const readability = await copyReadableRows(transaction, { from: name, to: REREAD, where, beforeWrite })
  const { rows } = await sql<{ name: string }>`
    SELECT attname::text AS name FROM pg_attribute WHERE attrelid = ${REREAD}::regclass AND attnum > 0`.execute(
    transaction,
  )
  await use({ table, columns: rows.map((column) => column.name) })
  await sql`DROP TABLE ${table}`.execute(transaction)
  return readability
}
