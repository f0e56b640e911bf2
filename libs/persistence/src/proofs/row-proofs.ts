import { InvariantError } from '@sluice/foundation'
import { type RawBuilder, sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { prepared } from '../connection/prepared-statements.js'
import { IDLE_TRANSACTION_MS } from '../connection/session-settings.js'
import { SUBTOTALS, subtotalsOf, TREE_TABLE } from './proof-tree.js'
import { childrenOf, PROVEN, type ProvenTable } from './proven-tables.js'
import { incompleteMessage, type Proof, type ProofSelection, scopesIn, type Tally } from './tally.js'

const COLUMNS = sql`row_proofs (table_name, scope, bucket, row_count, digest, children_digest)`
/** No row is in this bucket, so its proof never holds. */
const UNPROVABLE_BUCKET = sql.lit(-1)
const IS_UNBALANCED = sql`sum(row_count) <> 0 OR to_digest(sum(digest)) <> 0`

interface RowSelection extends Omit<ProofSelection, 'tables'> {
  /** Selects the same rows, whose alias is `r`, in a way that can use an index. */
  readonly where?: RawBuilder<unknown>
}

/** Selects the `count` and the summed `hash` of a group of rows. */
export function sumOf(alias: string): RawBuilder<unknown> {
  return sql`count(*) AS count, to_digest(sum(row_hash(${sql.id(alias)}))) AS hash`
}

/** Call it in the repeatable-read transaction that has read all the selected rows. @throws damage */
export async function checkTally(
  transaction: Database,
  tally: Tally,
  selection: ProofSelection,
): Promise<void> {
  const { rows } = await proofsOf(selection).execute(transaction)
  const differences = tally.differences(rows)
  const table = differences[0]?.table
  if (table !== undefined) await reportIncomplete(transaction, table, scopesIn(differences, table))
}

/** Checks rows without transferring them. @throws damage */
export async function checkRows(db: Database, table: ProvenTable, selection: RowSelection): Promise<void> {
  const scopes = await incompleteScopes(db, table, selection)
  if (scopes.length > 0) await reportIncomplete(db, table, scopes)
}

/**
 * Like `checkRows` for one scope of several tables. Planning a table's check costs far more than running it on a few
 * rows, so they share one prepared statement.
 * @param tables one of a few constant lists
 * @throws damage
 */
export async function checkScope(db: Database, tables: readonly ProvenTable[], scope: number): Promise<void> {
  // With `=`, PostgreSQL would not group by the scope, and could miss a row whose scope differs from its index entry.
  const isInScope = sql`row_scope(r) = ANY(ARRAY[${scope}::integer])`
  const sums = tables.map(
    (table) => sql`
      SELECT ${sql.lit(table)}, scope, bucket, -count, -hash
      FROM (${sumsOf(table, { where: isInScope })}) AS found`,
  )
  const { rows } = await prepared<{ table_name: string; scope: number }>`
    SELECT DISTINCT table_name, scope FROM (
      SELECT table_name, scope, bucket, row_count, digest FROM row_proofs
      WHERE scope = ${scope} AND table_name = ANY(${tables}::text[])
      UNION ALL ${sql.join(sums, sql` UNION ALL `)}
    ) AS term
    GROUP BY table_name, scope, bucket HAVING ${IS_UNBALANCED} ORDER BY scope`.execute(db)
  for (const table of tables) {
    const scopes = rows.filter((row) => row.table_name === table).map((row) => row.scope)
    if (scopes.length > 0) await reportIncomplete(db, table, scopes)
  }
}

export async function incompleteScopes(
  db: Database,
  table: ProvenTable,
  selection: RowSelection = {},
): Promise<readonly number[]> {
  const { rows } = await sql<{ scope: number }>`
    SELECT DISTINCT scope FROM (
      SELECT scope, bucket, row_count, digest FROM row_proofs WHERE ${isSelected({ ...selection, tables: [table] })}
      UNION ALL SELECT scope, bucket, -count, -hash FROM (${sumsOf(table, selection)}) AS found
    ) AS term
    GROUP BY scope, bucket HAVING ${IS_UNBALANCED} ORDER BY scope`.execute(db)
  return rows.map(({ scope }) => scope)
}

export async function scopesWithLostProofs(
  db: Database,
  parent: ProvenTable,
  scopes?: readonly number[],
): Promise<readonly number[]> {
  const { rows } = await sql<{ scope: number }>`
    SELECT scope FROM row_proofs WHERE ${isSelected({ tables: [parent, ...childrenOf(parent)], scopes })}
    GROUP BY scope
    HAVING to_digest(sum(CASE WHEN table_name = ${parent} THEN -children_digest ELSE digest END)) <> 0
    UNION SELECT scope FROM (
      ${subtotalsOf(isAmong('scope', scopes))}
      UNION ALL SELECT table_name, scope, bucket, row_count, -digest FROM row_proofs WHERE ${isSubtotal(scopes)}
    ) AS subtotal GROUP BY scope, name, bucket HAVING to_digest(sum(digest)) <> 0`.execute(db)
  return rows.map(({ scope }) => scope)
}

/** PostgreSQL raises the error, so that it takes the same path as that of a damaged page. */
export async function reportIncomplete(
  db: Database,
  table: string,
  scopes: readonly number[],
): Promise<never> {
  await sql`SELECT report_incomplete(${table}, ${incompleteMessage(table, scopes)})`.execute(db)
  throw new InvariantError('report_incomplete raises an error')
}

/** Declares the stored rows complete. No other transaction may be writing them. */
export async function reseal(
  transaction: Database,
  tables: readonly ProvenTable[],
  scopes?: readonly number[],
): Promise<void> {
  const sums = tables.map(
    (table) => sql`SELECT ${table}::text, *, 0 FROM (${sumsOf(table, { scopes })}) AS found`,
  )
  await sql`DELETE FROM row_proofs WHERE ${isSelected({ tables, scopes })}`.execute(transaction)
  await sql`INSERT INTO ${COLUMNS} ${sql.join(sums, sql` UNION ALL `)}`.execute(transaction)
  await sumChildren(transaction, tables, scopes)
}

/** Records that any of a scope's rows may be missing. The tables fail their checks until they are resealed. */
export async function markUnprovable(
  transaction: Database,
  tables: readonly ProvenTable[],
  scope: number,
): Promise<void> {
  await sql`
    INSERT INTO ${COLUMNS} SELECT unnest(${tables}::text[]), ${scope}, ${UNPROVABLE_BUCKET}, 1, 1, 0
    ON CONFLICT DO NOTHING`.execute(transaction)
  await sumChildren(transaction, tables, [scope])
}

/** A read that checks only some buckets must test this too. */
export function isUnprovable(table: ProvenTable, scope: number): RawBuilder<boolean> {
  return sql`EXISTS (SELECT FROM row_proofs WHERE scope = ${scope} AND table_name = ${table} AND bucket = ${UNPROVABLE_BUCKET})`
}

/** Call it after deleting all of a scope's rows. A proof is then left only if rows had been lost. */
export async function forgetProofs(
  transaction: Database,
  tables: readonly ProvenTable[],
  scope: number,
): Promise<void> {
  const { rows } = await sql`
    DELETE FROM row_proofs WHERE ${isSelected({ tables, scopes: [scope] })} RETURNING true`.execute(
    transaction,
  )
  if (rows.length > 0) await sumChildren(transaction, tables, [scope])
  else if (tables.includes(TREE_TABLE)) await rebuildSubtotals(transaction, [scope])
}

async function sumChildren(
  transaction: Database,
  tables: readonly ProvenTable[],
  scopes: readonly number[] | undefined,
): Promise<void> {
  if (tables.includes(TREE_TABLE)) await rebuildSubtotals(transaction, scopes)
  for (const parent of new Set(tables.map((table) => PROVEN[table] ?? table)))
    await sql`
      INSERT INTO ${COLUMNS}
      SELECT ${parent}, scope, 0, 0, 0, to_digest(sum(CASE WHEN table_name = ${parent} THEN 0 ELSE digest END))
      FROM row_proofs WHERE ${isSelected({ tables: [parent, ...childrenOf(parent)], scopes })}
        AND (table_name <> ${parent} OR bucket = 0)
      GROUP BY scope
      ON CONFLICT (scope, table_name, bucket) DO UPDATE SET children_digest = excluded.children_digest`.execute(
      transaction,
    )
}

async function rebuildSubtotals(transaction: Database, scopes: readonly number[] | undefined): Promise<void> {
  await sql`DELETE FROM row_proofs WHERE ${isSubtotal(scopes)}`.execute(transaction)
  await sql`INSERT INTO ${COLUMNS} SELECT *, 0 FROM (${subtotalsOf(isAmong('scope', scopes))}) AS subtotal`.execute(
    transaction,
  )
}

/** Changes rows and leaves their proofs as they are, by hiding the settings by which the triggers recognise a broker. */
export async function withoutProofs<T>(db: Database, run: (transaction: Database) => Promise<T>): Promise<T> {
  if (!db.isTransaction) return db.transaction().execute((transaction) => withoutProofs(transaction, run))
  await sql
    .raw(`SET LOCAL idle_in_transaction_session_timeout = ${IDLE_TRANSACTION_MS + 1};
    SET LOCAL application_name = 'sluice repair'`)
    .execute(db)
  const result = await run(db)
  await sql.raw(`SET LOCAL idle_in_transaction_session_timeout = ${IDLE_TRANSACTION_MS}`).execute(db)
  return result
}

/**
 * Fails a write that an index has led to the wrong row, which the proofs would count as intended. Once a zeroed page is
 * reused, its old index entries point to other rows. Use it in RETURNING, or in the WHERE clause of DO UPDATE.
 */
export function sameKey(index: string, isSame: RawBuilder<unknown>): RawBuilder<boolean> {
  return sql`CASE WHEN ${isSame} THEN true ELSE report_wrong_row(${sql.lit(index)}) END`
}

/** `sameKey` for the primary key of the row `stored`, and the row that the statement is looking for. */
export function sameRow(table: ProvenTable, key: readonly string[], wanted: string): RawBuilder<boolean> {
  return sameKey(
    `${table}_pkey`,
    sql.raw(key.map((column) => `stored.${column} = ${wanted}.${column}`).join(' AND ')),
  )
}

/** Tests a condition on the row itself, never on an index. Unlike `sameKey`, it skips a wrong row. */
export function rechecked(condition: RawBuilder<unknown>): RawBuilder<boolean> {
  return sql`CASE WHEN ${condition} THEN true ELSE false END`
}

/** A damaged number may exceed 2^53. */
function proofsOf(selection: ProofSelection): RawBuilder<Proof> {
  return sql`
    SELECT table_name AS table, scope, bucket::float8, row_count::float8 AS count, digest::float8
    FROM row_proofs WHERE ${isSelected(selection)}`
}

function sumsOf(table: ProvenTable, { scopes, buckets, where }: RowSelection): RawBuilder<unknown> {
  return sql`
    SELECT row_scope(r) AS scope, row_bucket(r) AS bucket, ${sumOf('r')} FROM ${sql.table(table)} AS r
    WHERE ${where ?? sql`${isAmong('row_scope(r)', scopes)} AND ${isAmong('row_bucket(r)', buckets)}`}
    GROUP BY 1, 2`
}

function isSelected({ tables, scopes, buckets }: ProofSelection): RawBuilder<unknown> {
  return sql`table_name = ANY(${tables}::text[]) AND ${isAmong('scope', scopes)} AND ${isAmong('bucket', buckets)}`
}

function isSubtotal(scopes: readonly number[] | undefined): RawBuilder<unknown> {
  return sql`table_name = ANY(${SUBTOTALS}::text[]) AND ${isAmong('scope', scopes)}`
}

function isAmong(expression: string, values: readonly number[] | undefined): RawBuilder<unknown> {
  return values === undefined ? sql`true` : sql`${sql.raw(expression)} = ANY(${values}::bigint[])`
}
