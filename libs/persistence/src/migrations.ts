import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { type Migration, Migrator, sql } from 'kysely'
import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION, toError } from '@sluice/foundation'
import { type Database, type DatabaseOptions, openDatabase } from './database.js'

/** The folder with the SQL migration files. Its relative path is the same from `src` and from `dist`. */
const FOLDER = new URL('../../../migrations/', import.meta.url)
/** The table in which Kysely records the completed migrations. */
const DONE = 'kysely_migration'
/** The tables that Kysely's migrator owns. */
export const MIGRATOR_TABLES: readonly string[] = [DONE, `${DONE}_lock`]
/** The table in which a migration declares that older versions cannot run on the migrated schema. */
const INCOMPATIBLE = 'incompatible_migrations'

/** The statement timeout for migrations. It is long, because a migration may build an index over all stored data. */
const STATEMENT_TIMEOUT_MS = 24 * 60 * 60_000

/**
 * Runs the pending migrations on a separate connection, with a statement timeout that is long enough for large tables.
 * @param only the migrations to run, in order to recreate an earlier version's schema; defaults to all
 */
export async function migrateDatabase(
  options: Omit<DatabaseOptions, 'poolMax'>,
  only?: readonly string[],
): Promise<void> {
  const db = await openDatabase({ ...options, poolMax: 1, statementTimeoutMs: STATEMENT_TIMEOUT_MS })
  try {
    await migrate(db, only)
  } finally {
    await db.destroy()
  }
}

/**
 * Runs the pending migrations. It is safe to call from several processes at once. Migrations from a later version are
 * left in place, unless one of them has declared itself incompatible with older versions.
 * @throws BrokerError UNSUPPORTED_VERSION, before anything is changed
 */
export async function migrate(db: Database, only?: readonly string[]): Promise<void> {
  // Queried before the migrator starts, because it may hold the pool's only connection.
  const migrations = only === undefined ? await migrationsFor(db) : await theseMigrations(only)
  const migrator = new Migrator({
    db,
    provider: { getMigrations: () => Promise.resolve(migrations) },
    // Versions are developed in parallel, so a migration with a lower number may be released later.
    allowUnorderedMigrations: true,
  })
  const { error } = await migrator.migrateToLatest()
  if (error !== undefined) throw toError(error)
}

/**
 * Returns a migration for each `.sql` file, plus a no-op for each migration that a later Sluice version has run on this
 * database and that this version has no file for.
 */
async function migrationsFor(db: Database): Promise<Record<string, Migration>> {
  const known = await sqlFiles()
  const unknown = (await namesIn(db, DONE)).filter((name) => !(name in known))
  if (unknown.length > 0) await rejectIncompatible(db, unknown)
  const passed = unknown.map((name) => [name, { up: () => Promise.resolve() }] as const)
  return { ...known, ...Object.fromEntries(passed) }
}

async function theseMigrations(names: readonly string[]): Promise<Record<string, Migration>> {
  const known = await sqlFiles()
  const later = names.find((name) => !(name in known))
  if (later === undefined) return Object.fromEntries(names.map((name) => [name, known[name]!]))
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `a later version created these tables: version ${BUILD_VERSION} does not have migration ${later}`,
    { component: 'broker', outcome: 'no' },
  )
}

/** Returns a hash that changes whenever a migration file is added or changed. */
export async function migrationsDigest(): Promise<string> {
  return createHash('sha256')
    .update(JSON.stringify(await sqlTexts()))
    .digest('hex')
}

/** Returns the name and SQL text of each migration. */
async function sqlTexts(): Promise<(readonly [string, string])[]> {
  const files = (await readdir(FOLDER)).filter((file) => file.endsWith('.sql')).sort()
  return Promise.all(
    files.map(
      async (file) => [file.slice(0, -'.sql'.length), await readFile(new URL(file, FOLDER), 'utf8')] as const,
    ),
  )
}

async function sqlFiles(): Promise<Record<string, Migration>> {
  const migrations: Record<string, Migration> = {}
  for (const [name, text] of await sqlTexts()) {
    migrations[name] = {
      up: async (db) => {
        await sql.raw(text).execute(db)
      },
    }
  }
  return migrations
}

async function rejectIncompatible(db: Database, unknown: readonly string[]): Promise<void> {
  const incompatible = new Set(await namesIn(db, INCOMPATIBLE))
  const name = unknown.find((one) => incompatible.has(one))
  if (name === undefined) return
  const { rows } = await sql<{ version: string }>`
    SELECT version FROM ${sql.table(INCOMPATIBLE)} WHERE name = ${name}`.execute(db)
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `version ${rows[0]?.version ?? 'unknown'} migrated this database (migration ${name}), and version ${BUILD_VERSION} cannot run on the new tables: start the later version; nothing was changed`,
    { component: 'broker', outcome: 'no' },
  )
}

/** Returns the migration names that a table lists, or an empty list if the table does not exist yet. */
async function namesIn(db: Database, table: string): Promise<readonly string[]> {
  const found = await sql<{ there: boolean }>`SELECT to_regclass(${table}) IS NOT NULL AS there`.execute(db)
  if (found.rows[0]?.there !== true) return []
  const { rows } = await sql<{ name: string }>`SELECT name FROM ${sql.table(table)}`.execute(db)
  return rows.map(({ name }) => name)
}
