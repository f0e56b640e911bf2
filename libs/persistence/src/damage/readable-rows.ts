import { invariant } from '@sluice/foundation'
import { type RawBuilder, sql } from 'kysely'
import type { Database } from '../connection/database.js'
import { isDamage, isFailedRead } from '../connection/damage-error.js'
import { checkRoom, inheritBudget } from '../connection/repair-room.js'

/** More than the rows that fit on a page of any size. */
const PLACES_PER_PAGE = 2048
/** Limits how long a salvage blocks other statements while it waits for a long query. */
const LOCK_TIMEOUT_MS = 3000

/** Runs a transaction whose queries read only the pages that their conditions select. */
export function salvaging<T>(db: Database, run: (transaction: Database) => Promise<T>): Promise<T> {
  return db.transaction().execute(async (transaction) => {
    // A bitmap scan silently skips the rows beyond the end of a truncated file. A disabled plan's cost would trigger JIT.
    await sql`
      SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL jit = off;
      SET LOCAL lock_timeout = ${sql.lit(LOCK_TIMEOUT_MS)}`.execute(transaction)
    inheritBudget(transaction, db)
    return run(transaction)
  })
}

export async function lockTable(transaction: Database, table: string): Promise<void> {
  await sql`LOCK TABLE ONLY ${sql.table(table)} IN ACCESS EXCLUSIVE MODE`.execute(transaction)
}

/** Asserts that nothing can write a row that the table's copy would lack. */
async function assertLocked(transaction: Database, table: string): Promise<void> {
  const { rows } = await sql`
    SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND relation = ${table}::regclass
      AND mode = 'AccessExclusiveLock'`.execute(transaction)
  invariant(rows.length > 0, `${table} is locked while it is salvaged`)
}

/** Returns false if a selected row is damaged. Measuring a whole row also reads its TOAST values. */
export function areReadable(
  transaction: Database,
  table: string,
  condition: RawBuilder<unknown>,
): Promise<boolean> {
  return succeeds(transaction, measuring(table, condition))
}

function measuring(table: string, condition: RawBuilder<unknown>): RawBuilder<{ bytes: number | null }> {
  return sql`SELECT sum(pg_column_size(stored.*)) AS bytes FROM ${sql.table(table)} AS stored WHERE ${condition}`
}

/** `invalid`: some pages are corrupt or missing. `failing`: some had an I/O error, and may be intact. */
export type Readability = 'complete' | 'invalid' | 'failing'

interface RowCopy {
  readonly from: string
  readonly to: string
  readonly where?: RawBuilder<unknown>
  /** Receives the size of the next rows, and throws to end the copy. */
  readonly beforeWrite?: (bytes: number) => Promise<void>
}

/**
 * Copies the rows of a table that can be read, and finds the others by bisection. Unlike `zero_damaged_pages`, this
 * needs no superuser, and leaves the damaged pages as they are. Call it within `salvaging`, while nothing writes to the table.
 */
export async function copyReadableRows(
  transaction: Database,
  { from: table, to: target, where = sql`true`, beforeWrite }: RowCopy,
): Promise<Readability> {
  invariant(transaction.isTransaction, 'an interrupted salvage is rolled back')
  const source = sql.table(table)
  let readability: Readability = 'complete'
  const skip = (damage: Error): void => {
    if (readability !== 'failing') readability = isFailedRead(damage) ? 'failing' : 'invalid'
  }
  const copy = async (first: number, end: number): Promise<void> => {
    const condition = sql`ctid BETWEEN ${tidOf(first)}::tid AND ${tidOf(end - 1)}::tid AND ${where}`
    const damage = await damageOf(transaction, async () => {
      const measured = await measuring(table, condition).execute(transaction)
      await beforeWrite?.(measured.rows[0]!.bytes ?? 0)
      await sql`INSERT INTO ${sql.table(target)} SELECT * FROM ${source} WHERE ${condition}`.execute(
        transaction,
      )
    })
    if (damage === undefined) return
    const size = end - first
    // If the page itself is intact, only some of its rows have damaged TOAST values.
    if (
      size === 1 ||
      (size === PLACES_PER_PAGE &&
        !(await succeeds(transaction, sql`SELECT count(*) FROM ${source} WHERE ${condition}`)))
    ) {
      skip(damage)
      return
    }
    const unit = size > PLACES_PER_PAGE ? PLACES_PER_PAGE : 1
    const middle = first + Math.floor(size / unit / 2) * unit
    await copy(first, middle)
    await copy(middle, end)
  }
  // Planning opens the files. `pg_relation_size` reports a missing one as empty.
  const unopened = await damageOf(transaction, () => sql`EXPLAIN TABLE ${source}`.execute(transaction))
  if (unopened !== undefined) {
    skip(unopened)
    return readability
  }
  const { rows } = await sql<{ pages: number }>`
    SELECT pg_relation_size(${table}::regclass) / current_setting('block_size')::bigint AS pages`.execute(
    transaction,
  )
  if (rows[0]!.pages > 0) await copy(0, rows[0]!.pages * PLACES_PER_PAGE)
  return readability
}

/** Gives a locked table new files, with the rows that `keep` inserts into the table whose name it receives. */
export async function rewriteTable(
  transaction: Database,
  table: string,
  keep: (kept: string) => Promise<unknown>,
): Promise<void> {
  await assertLocked(transaction, table)
  await checkRoom(transaction, table, 'rewrite')
  const name = 'salvaged_rows'
  const [damaged, kept] = [sql.table(table), sql.table(name)]
  await sql`CREATE UNLOGGED TABLE ${kept} (LIKE ${damaged})`.execute(transaction)
  await keep(name)
  await sql`TRUNCATE ${damaged}; INSERT INTO ${damaged} TABLE ${kept} ON CONFLICT DO NOTHING; DROP TABLE ${kept}`.execute(
    transaction,
  )
}

function tidOf(place: number): string {
  return `(${Math.floor(place / PLACES_PER_PAGE)},${place % PLACES_PER_PAGE})`
}

/** Returns false if the statement meets damage, which leaves the transaction usable. */
export async function succeeds(transaction: Database, query: RawBuilder<unknown>): Promise<boolean> {
  return (await damageOf(transaction, () => query.execute(transaction))) === undefined
}

async function damageOf(transaction: Database, run: () => Promise<unknown>): Promise<Error | undefined> {
  await sql`SAVEPOINT reading`.execute(transaction)
  try {
    await run()
    await sql`RELEASE reading`.execute(transaction)
    return undefined
  } catch (error) {
    if (!isDamage(error)) throw error
    await sql`ROLLBACK TO reading; RELEASE reading`.execute(transaction)
    return error
  }
}
