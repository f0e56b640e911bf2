import { Kysely, sql } from 'kysely'
import pg from 'pg'
import { invariant, messageOf } from '@sluice/foundation'
import { answeredPool } from './answered-pool.js'
import { CrashSafeDialect, crashSafetyOff, type CrashSafetySetting, commitsOnDisk } from './crash-safety.js'
import type { Tables } from './tables.js'
import { VerifyingClient } from './verifying-client.js'

/** The database of one broker, or a transaction in it. */
export type Database = Kysely<Tables>

const CONNECT_TIMEOUT_MS = 5_000
const STATEMENT_TIMEOUT_MS = 60_000
/** Silence after which the system asks whether the server is still there. */
const KEEP_ALIVE_MS = 10_000
/** A transaction of a broker that vanished holds its locks for so long, then the server ends it. */
const IDLE_TRANSACTION_MS = 120_000
/** PostgreSQL 15, as `server_version_num` has it. */
const VERSION_MIN = 150_000
const INT8_OID = 20
const DUPLICATE_DATABASE = '42P04'
const UNIQUE_VIOLATION = '23505'
const INVALID_CATALOG_NAME = '3D000'

/** The database cannot be used; the message says why, without the password of the address. */
export class DatabaseError extends Error {
  override readonly name = 'DatabaseError'
}

export interface DatabaseOptions {
  /** `postgres://user:password@host:port/database` */
  readonly url: string
  /** Connections at most. */
  readonly poolMax: number
  /** Shown in `pg_stat_activity`. */
  readonly applicationName: string
  /**
   * Settings that the server may have off although a crash can then lose what it has confirmed: for data that is
   * thrown away, or a file system that makes up for them. Default none.
   */
  readonly mayBeOff?: readonly CrashSafetySetting[]
  /** A statement is given up after this. Default 60,000. */
  readonly statementTimeoutMs?: number
  /** Told of connections that break while nobody waits for them; they are replaced. */
  readonly onError?: ((error: Error) => void) | undefined
}

/**
 * Connects once, to see that it works. `destroy()` closes it.
 * @throws DatabaseError not reachable, no such database, older than PostgreSQL 15, or not safe against crashes
 */
export async function openDatabase(options: DatabaseOptions): Promise<Database> {
  const pool = new pg.Pool(poolConfig(options))
  const onError = options.onError ?? (() => undefined)
  pool.on('error', onError)
  // The pool listens to idle connections only; one that breaks inside a transaction must not end the process.
  pool.on('connect', (client) => client.on('error', onError))
  const answered = answeredPool(pool, options.statementTimeoutMs ?? STATEMENT_TIMEOUT_MS)
  const db = new Kysely<Tables>({ dialect: new CrashSafeDialect({ pool: answered }) })
  try {
    await checkVersion(db)
    await checkCrashSafety(db, options.mayBeOff ?? [])
    return db
  } catch (cause) {
    await db.destroy()
    if (cause instanceof DatabaseError) throw cause
    throw new DatabaseError(`cannot use the database ${shown(options.url)}: ${reasonOf(cause)}`, { cause })
  }
}

/** What all connections of a broker to its database have in common. */
export function poolConfig(options: DatabaseOptions): pg.PoolConfig {
  const config = {
    Client: VerifyingClient,
    connectionString: options.url,
    max: options.poolMax,
    application_name: options.applicationName,
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    statement_timeout: options.statementTimeoutMs ?? STATEMENT_TIMEOUT_MS,
    keepAlive: true,
    keepAliveInitialDelayMillis: KEEP_ALIVE_MS,
    types,
    // The pool awaits it, which its types do not say.
    onConnect: setUp,
  }
  return config
}

/** Creates the database of the address unless it is there. @throws DatabaseError */
export async function ensureDatabase(url: string): Promise<void> {
  const failure = await tryConnect(url)
  if (failure === undefined) return
  if ((failure as { code?: unknown }).code !== INVALID_CATALOG_NAME) {
    throw new DatabaseError(`cannot use the database ${shown(url)}: ${reasonOf(failure)}`, { cause: failure })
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
    throw new DatabaseError(`cannot create the database ${shown(url)}: ${reasonOf(cause)}`, { cause })
  } finally {
    await client.end().catch(() => undefined)
  }
}

async function tryConnect(url: string): Promise<unknown> {
  if (!URL.canParse(url)) throw new DatabaseError('the address of the database is not a URL')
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

async function setUp(client: pg.ClientBase): Promise<void> {
  const text = `${commitsOnDisk('session')}; SET idle_in_transaction_session_timeout = ${IDLE_TRANSACTION_MS}`
  const query = { text, query_timeout: CONNECT_TIMEOUT_MS }
  await client.query(query)
}

async function checkCrashSafety(db: Database, mayBeOff: readonly CrashSafetySetting[]): Promise<void> {
  const off = (await crashSafetyOff(db)).filter((name) => !mayBeOff.includes(name))
  if (off.length === 0) return
  const changes = off.map((name) => `ALTER SYSTEM SET ${name} = on;`).join(' ')
  throw new DatabaseError(
    `the PostgreSQL server runs with ${off.map((name) => `${name}=off`).join(' and ')}, so a crash can lose messages that it has confirmed: run "${changes} SELECT pg_reload_conf();" there. BROKER_DATABASE_MAY_BE_OFF=${off.join(',')} accepts it, for data that may be lost or a file system that makes up for it`,
  )
}

function clientConfig(connectionString: string): pg.ClientConfig {
  return {
    connectionString,
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    query_timeout: STATEMENT_TIMEOUT_MS,
  }
}

/** Offsets, indexes and times are far below 2^53, so a number holds each of them exactly. */
const types = new pg.TypeOverrides()
types.setTypeParser(INT8_OID, parseSafeInteger)

function parseSafeInteger(text: string): number {
  const value = Number(text)
  invariant(Number.isSafeInteger(value), `${text} is an integer below 2^53`)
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

/** A refused connection is an aggregate without a message. */
function reasonOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(messageOf).join('; ')
  return messageOf(error)
}
