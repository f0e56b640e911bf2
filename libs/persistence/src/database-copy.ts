import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { fixedFormats } from '@sluice/foundation'
import { Kysely, PostgresDialect, type PostgresPoolClient, sql } from 'kysely'
import pg from 'pg'
import { from as copyFrom, to as copyTo } from 'pg-copy-streams'
import { type Compression, setCompression } from './batches/batch-compression.js'
import { makeSlice, sliceOf } from './batches/batch-slices.js'
import { loadSlices } from './batches/slice-repair.js'
import { commitsOnDisk } from './connection/crash-safety.js'
import { type Database, DatabaseError, openDatabase } from './connection/database.js'
import { checkHashes } from './connection/hash-examples.js'
import type { Tables } from './connection/tables.js'
import { alteredBatches } from './damage/altered-batches.js'
import { damageOfCopy } from './damage/copy-damage.js'
import { DONE_NAMES } from './migration-record.js'
import { migrateDatabase, MIGRATOR_TABLES } from './migrations.js'
import { QUARANTINED } from './batches/quarantined-slices.js'

/** A damaged table that awaits its deletion cannot be copied. */
const IS_IN_USE = `NOT starts_with(relname, '${QUARANTINED}')`

export interface TableCopy {
  readonly table: string
  readonly columns: readonly string[]
}

export interface DatabaseShape {
  /** The migrations that created the tables, and that recreate them on restore. */
  readonly migrations: readonly string[]
  readonly tables: readonly TableCopy[]
}

const CONNECT_TIMEOUT_MS = 15_000
/** Short, because the backup pauses the brokers, and a paused broker cannot release its locks. */
const LOCK_TIMEOUT_MS = 500
const APPLICATION = 'sluice backup'
/** These settings are local to a transaction, because a pooler shares sessions between its clients. */
const SETTINGS = `SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL statement_timeout = 0;
  ${fixedFormats('transaction')}`

/**
 * A consistent point-in-time view of one broker's database for a backup, while the broker continues to write. No table
 * of record batches can be dropped until the view is closed.
 */
export class DatabaseView {
  readonly #client: pg.Client

  private constructor(client: pg.Client) {
    this.#client = client
  }

  /** The point-in-time snapshot is taken later, by `hold`. */
  static async open(url: string): Promise<DatabaseView> {
    return new DatabaseView(await connect(url))
  }

  /**
   * Starts the transaction that fixes the backup's point in time, locks the tables against being dropped, and returns
   * the schema. It can be retried after a failure.
   * @throws Error if another session holds a conflicting lock
   */
  async hold(): Promise<DatabaseShape> {
    const client = this.#client
    await client.query('ROLLBACK')
    await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY')
    await client.query(`${SETTINGS}; SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS}`)
    const { rows: names } = await client.query<{ name: string }>(`
      SELECT relname AS name FROM pg_class
      WHERE relnamespace = current_schema::regnamespace AND relkind IN ('r', 'p') AND ${IS_IN_USE} ORDER BY relname`)
    if (names.length === 0) throw new DatabaseError('the database has no tables')
    const all = names.map(({ name }) => `ONLY ${pg.escapeIdentifier(name)}`).join(', ')
    await client.query(`LOCK TABLE ${all} IN ACCESS SHARE MODE`)
    const { rows: tables } = await client.query<{ table: string; columns: string[] }>(`
      SELECT relname AS table, array_agg(attname::text ORDER BY attnum) AS columns
      FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
      WHERE relnamespace = current_schema::regnamespace AND relkind = 'r' AND ${IS_IN_USE}
        AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
      GROUP BY relname ORDER BY relname`)
    const { rows: migrations } = await client.query<{ name: string }>(DONE_NAMES)
    return {
      migrations: migrations.map(({ name }) => name),
      tables: tables.filter(({ table }) => !MIGRATOR_TABLES.includes(table)),
    }
  }

  /** Tables must be read one at a time. */
  read({ table, columns }: TableCopy): Readable {
    return this.#client.query(copyTo(`COPY ${withColumns(table, columns)} TO STDOUT (FORMAT binary)`))
  }

  /** Describes the damaged data that the tables lack. Call it while the brokers run, because it can wait for their locks. */
  async damage(): Promise<readonly string[]> {
    await this.#client.query('SET LOCAL lock_timeout = 0')
    await checkHashes((text) => this.#client.query(text))
    const lacking = await damageOfCopy(databaseOn(this.#client))
    return [...lacking, ...(await alteredBatches((text) => this.#client.query(new pg.Query(text))))]
  }

  async close(): Promise<void> {
    await this.#client.end().catch(() => undefined)
  }
}

/**
 * Restores a backup of a broker's tables into an empty database.
 * @throws DatabaseError if the database is not empty, or a later version created the backup
 */
export async function fillDatabase(
  url: string,
  { migrations, tables }: DatabaseShape,
  contentOf: (table: string) => Readable,
  compression: Compression,
): Promise<void> {
  const options = { url, applicationName: APPLICATION }
  const db = await openDatabase({ ...options, poolMax: 1 })
  try {
    const { rows } = await sql`
      SELECT FROM pg_class WHERE relnamespace = current_schema::regnamespace AND relkind = 'r' LIMIT 1`.execute(
      db,
    )
    if (rows.length > 0)
      throw new DatabaseError(
        `the database ${new URL(url).pathname.slice(1)} on ${new URL(url).host} is not empty: drop it, or use another server`,
      )
    await migrateDatabase(options, migrations)
    await setCompression(db, compression)
    const made = await tableNames(db)
    const wanted = tables.map(({ table }) => table)
    for (const table of wanted) {
      const slice = sliceOf(table)
      if (slice !== undefined && !made.includes(table)) await makeSlice(db, slice)
    }
    for (const table of made)
      if (sliceOf(table) !== undefined && !wanted.includes(table))
        await sql`DROP TABLE ${sql.table(table)}`.execute(db)
    // Some migrations insert rows, which the copy also contains.
    await sql`TRUNCATE ${sql.join(wanted.map((table) => sql.table(table)))}`.execute(db)
  } finally {
    await db.destroy()
  }
  await copyIn(url, tables, contentOf)
}

async function copyIn(
  url: string,
  tables: readonly TableCopy[],
  contentOf: (table: string) => Readable,
): Promise<void> {
  const client = await connect(url)
  try {
    await client.query(`BEGIN; ${SETTINGS}; ${commitsOnDisk('transaction')}`)
    // The backup has its own row proofs, so the triggers must not take this session for a broker's.
    await client.query(`SET LOCAL application_name = '${APPLICATION}'`)
    const { rows } = await client.query<{ name: string }>(
      `SELECT DISTINCT confrelid::regclass::text AS name FROM pg_constraint WHERE contype = 'f'`,
    )
    const referenced = rows.map(({ name }) => name)
    const isFirst = ({ table }: TableCopy): number => (referenced.includes(table) ? 0 : 1)
    const slices = tables.flatMap(({ table }) => sliceOf(table) ?? [])
    await loadSlices(databaseOn(client), slices, async () => {
      for (const copy of [...tables].sort((a, b) => isFirst(a) - isFirst(b))) {
        const into = client.query(
          copyFrom(`COPY ${withColumns(copy.table, copy.columns)} FROM STDIN (FORMAT binary)`),
        )
        await pipeline(contentOf(copy.table), into)
      }
    })
    // Gives the query planner statistics for the first queries.
    await client.query('ANALYZE')
    await client.query('COMMIT')
  } finally {
    await client.end().catch(() => undefined)
  }
}

function databaseOn(session: pg.Client): Database {
  session.setTypeParser(pg.types.builtins.INT8, Number)
  const client = Object.assign(session, { release: () => undefined }) as unknown as PostgresPoolClient
  const pool = { options: {}, connect: () => Promise.resolve(client), end: () => session.end() }
  return new Kysely<Tables>({ dialect: new PostgresDialect({ pool }) })
}

async function tableNames(db: Parameters<typeof makeSlice>[0]): Promise<readonly string[]> {
  const { rows } = await sql<{ name: string }>`
    SELECT relname::text AS name FROM pg_class
    WHERE relnamespace = current_schema::regnamespace AND relkind = 'r'`.execute(db)
  return rows.map(({ name }) => name)
}

async function connect(url: string): Promise<pg.Client> {
  const client = new pg.Client({
    connectionString: url,
    application_name: APPLICATION,
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    keepAlive: true,
  })
  // An idle connection reports its failure here. The next query fails too, so the event is ignored.
  client.on('error', () => undefined)
  await client.connect()
  return client
}

function withColumns(table: string, columns: readonly string[]): string {
  return `${pg.escapeIdentifier(table)} (${columns.map((column) => pg.escapeIdentifier(column)).join(', ')})`
}
