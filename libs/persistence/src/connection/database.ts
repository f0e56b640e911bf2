import { Kysely, sql } from 'kysely'
import pg from 'pg'
import { databaseReason, invariant } from '@sluice/foundation'
import { timedPool } from './timed-pool.js'
import { crashSafetyOff, type CrashSafetySetting } from './crash-safety.js'
import { SessionSettings, VERSION_MIN } from './session-settings.js'
import type { Tables } from './tables.js'
import { VerifyingClient } from './verifying-client.js'

/** The database of one broker, or a transaction in it. */
export type Database = Kysely<Tables>

const CONNECT_TIMEOUT_MS = 5_000
const STATEMENT_TIMEOUT_MS = 60_000
/** Idle time after which TCP keepalive probes start. */
const KEEP_ALIVE_MS = 10_000
/** Longer than the pauses of background work, because a new connection costs as much as dozens of queries. */
const IDLE_TIMEOUT_MS = 90_000
const INT8_OID = 20
const DUPLICATE_DATABASE = '42P04'
const UNIQUE_VIOLATION = '23505'
const INVALID_CATALOG_NAME = '3D000'

/** The message never contains the password from the URL. */
export class DatabaseError extends Error {
  override readonly name = 'DatabaseError'
}

export interface DatabaseOptions {
  readonly url: string
  readonly poolMax: number
  /** The name shown in `pg_stat_activity`. */
  readonly applicationName: string
  /**
   * Durability settings that are allowed to be off, although a crash can then lose committed data. Use it for
   * disposable data, or on a file system that provides the same protection. Defaults to none.
   */
  readonly mayBeOff?: readonly CrashSafetySetting[]
  /** Defaults to 60 seconds. */
  readonly statementTimeoutMs?: number
  /** Called when an idle connection breaks. The pool replaces the connection. */
  readonly onError?: ((error: Error) => void) | undefined
  /** Called with the error of every statement that fails. */
  readonly onFailure?: (error: unknown) => void
}

/**
 * Opens a connection pool and checks the server. Close it with `destroy()`.
 * @throws DatabaseError if the server is unreachable, older than PostgreSQL 15 or not crash-safe, or the database does
 * not exist
 */
export async function openDatabase(options: DatabaseOptions): Promise<Database> {
  const { db } = openPool(options)
  try {
    await checkVersion(db)
    await checkCrashSafety(db, options.mayBeOff ?? [])
    return db
  } catch (cause) {
    await db.destroy()
    if (cause instanceof DatabaseError) throw cause
    throw new DatabaseError(`cannot use the database ${shown(options.url)}: ${databaseReason(cause)}`, {
      cause,
    })
  }
}

/** Destroying the database closes the pool. */
export function openPool(options: DatabaseOptions): { readonly pool: pg.Pool; readonly db: Database } {
  const statementTimeoutMs = options.statementTimeoutMs ?? STATEMENT_TIMEOUT_MS
  const settings = new SessionSettings(statementTimeoutMs)
  const config = {
    Client: VerifyingClient,
    connectionString: options.url,
    max: options.poolMax,
    application_name: options.applicationName,
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    idleTimeoutMillis: IDLE_TIMEOUT_MS,
    keepAlive: true,
    keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
    types,
    // The pool awaits this callback, although its types do not declare that.
    onConnect: (client: pg.ClientBase) => settings.setUp(client),
  }
  const pool = new pg.Pool(config)
  const onError = options.onError ?? (() => undefined)
  pool.on('error', onError)
  // The pool handles errors of idle connections only. One that breaks inside a transaction must not crash the process.
  pool.on('connect', (client) => client.on('error', onError))
  const dialect = settings.dialect({ pool: timedPool(pool, settings, options.onFailure) })
  return { pool, db: new Kysely<Tables>({ dialect }) }
}

/** Creates the database in the URL if it does not exist. @throws DatabaseError */
export async function ensureDatabase(url: string): Promise<void> {
  const failure = await tryConnect(url)
  if (failure === undefined) return
  if ((failure as { code?: unknown }).code !== INVALID_CATALOG_NAME) {
    throw new DatabaseError(`cannot use the database ${shown(url)}: ${databaseReason(failure)}`, {
      cause: failure,
    })
  }
  const server = new URL(url)
  const name = decodeURIComponent(server.pathname.slice(1))
  server.pathname = '/postgres'
  const client = new VerifyingClient(clientConfig(server.href))
  client.on('error', () => undefined)
  try {
    await client.connect()
    await client.query(`CREATE DATABASE ${pg.escapeIdentifier(name)} TEMPLATE template0 ENCODING 'UTF8'`)
  } catch (cause) {
    // Another process may have created it in between.
    const { code } = cause as { code?: unknown }
    if (code === DUPLICATE_DATABASE || code === UNIQUE_VIOLATION) return
    throw new DatabaseError(`cannot create the database ${shown(url)}: ${databaseReason(cause)}`, { cause })
  } finally {
    await client.end().catch(() => undefined)
  }
}

async function tryConnect(url: string): Promise<unknown> {
  if (!URL.canParse(url))
    throw new DatabaseError(
      'the address of the database is not a URL: use the form postgres://user:password@host:port/database',
    )
  const client = new VerifyingClient(clientConfig(url))
  client.on('error', () => undefined)
  try {
    await client.connect()
    return undefined
  } catch (error) {
    return error
  } finally {
    await client.end().catch(() => undefined)
  }
}

async function checkVersion(db: Database): Promise<void> {
  const { rows } = await sql<{ version: string }>`SHOW server_version_num`.execute(db)
  const version = Number(Object.values(rows[0] ?? {})[0])
  if (version >= VERSION_MIN) return
  throw new DatabaseError(`PostgreSQL ${Math.floor(version / 10_000)} is too old: 15 or newer is needed`)
}

async function checkCrashSafety(db: Database, mayBeOff: readonly CrashSafetySetting[]): Promise<void> {
  const off = (await crashSafetyOff(db)).filter((name) => !mayBeOff.includes(name))
  if (off.length === 0) return
  const changes = off.map((name) => `ALTER SYSTEM SET ${name} = on;`).join(' ')
  throw new DatabaseError(
    `the PostgreSQL server runs with ${off.map((name) => `${name}=off`).join(' and ')}, so a crash can lose messages that it has confirmed: run "${changes} SELECT pg_reload_conf();" on the server. If the data is disposable, or the file system provides the same protection, set BROKER_DATABASE_MAY_BE_OFF=${off.join(',')} instead`,
  )
}

function clientConfig(connectionString: string): pg.ClientConfig {
  return {
    connectionString,
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    query_timeout: STATEMENT_TIMEOUT_MS,
  }
}

/** Offsets, indexes and times are far below 2^53, so no precision is lost. */
const types = new pg.TypeOverrides()
types.setTypeParser(INT8_OID, parseSafeInteger)

function parseSafeInteger(text: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value)) invariant(false, `${text} is an integer below 2^53`)
  return value
}

function shown(url: string): string {
  if (!URL.canParse(url)) return '(not a URL)'
  const { host, pathname, search, hash } = new URL(url)
  // An unescaped `/`, `?` or `#` in a password moves its start into the host, and its remainder after the host.
  if (/@|password=/i.test(pathname) || /^[^=]*@/.test(search) || hash.includes('@'))
    return '(a malformed URL: percent-encode special characters in the password)'
  return `${host}${pathname}`
}
