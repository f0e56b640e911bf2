import { networkReason } from '@sluice/foundation'
import { checkRootCertificate } from '@sluice/postgres'
import pg from 'pg'
import { databaseUrl, redactedUrl } from './database-url.js'

/** Where the brokers' databases are. */
export interface DatabaseServer {
  /** For the state file: where further databases are created. */
  readonly url: string
  /** Of the server we run; null when it is not ours. */
  readonly pid: number | null
  readonly port: number | null
  /** Creates the database when it is absent, and gives its address. */
  database(name: string): Promise<string>
  stop(): Promise<void>
}

/** PostgreSQL servers that exist already. Broker n uses server n, and again from the first after the last. */
export class ExistingServers implements DatabaseServer {
  readonly pid = null
  readonly port = null
  readonly #urls: readonly string[]
  #next = 0

  /** @param urls at least one, `postgres://…`, each with a database that may be connected to */
  constructor(urls: readonly string[]) {
    this.#urls = urls
  }

  get url(): string {
    return this.#urls[0]!
  }

  database(name: string): Promise<string> {
    const url = this.#urls[this.#next % this.#urls.length]!
    this.#next += 1
    return ensureDatabase(url, name)
  }

  stop(): Promise<void> {
    return Promise.resolve()
  }
}

/** Creates a database on a server unless it is there, and gives its address. */
export async function ensureDatabase(serverUrl: string, name: string): Promise<string> {
  checkRootCertificate(serverUrl)
  const client = new pg.Client({
    connectionString: serverUrl,
    application_name: 'sluice',
    connectionTimeoutMillis: 15_000,
    // A new database is a copy of a template, which takes a slow disk a while.
    query_timeout: 120_000,
  })
  // A connection that breaks while idle says so here; the query that needs it fails as well.
  client.on('error', () => undefined)
  try {
    await client.connect()
    const found = await client.query('SELECT 1 FROM pg_database WHERE datname = $1', [name])
    if (found.rowCount === 0) await createDatabase(client, name)
  } catch (cause) {
    throw new Error(
      `database ${name} cannot be created on ${redactedUrl(serverUrl)}: ${networkReason(cause)}`,
      { cause },
    )
  } finally {
    await client.end().catch(() => undefined)
  }
  return databaseUrl(serverUrl, name)
}

async function createDatabase(client: pg.Client, name: string): Promise<void> {
  try {
    await client.query(`CREATE DATABASE ${pg.escapeIdentifier(name)} ENCODING 'UTF8' TEMPLATE template0`)
  } catch (error) {
    // Somebody else created it in between.
    const duplicate = error instanceof pg.DatabaseError && (error.code === '42P04' || error.code === '23505')
    if (!duplicate) throw error
  }
}
