import pg from 'pg'
import { checkReaderRole, prepareReaderRole, ReaderRoleError, roleStatement } from './reader-role.js'
import { type ReadLimits, readRows, type SqlRows } from './read-rows.js'

const CONNECT_TIMEOUT_MS = 5000
const INVALID_PASSWORD = '28P01'

export interface SqlReaderOptions {
  /** The database, as the role that owns its tables uses it. */
  readonly url: string
  /** Of the role that reads: random letters and digits. */
  readonly password: string
  /** Tables and views that users may read. */
  readonly tables: readonly string[]
  /** A query is given up after so long. */
  readonly timeoutMs: number
}

/** Answers queries of users under a role of its own, which owns nothing and may read certain tables only. */
export class SqlReader {
  readonly #options: SqlReaderOptions
  /** The role that reads. */
  #role: Promise<string> | undefined

  constructor(options: SqlReaderOptions) {
    this.#options = options
  }

  /** @throws ReaderRoleError; Error of PostgreSQL */
  async read(query: string, limits: ReadLimits): Promise<SqlRows> {
    const client = await this.#connect()
    try {
      await checkReaderRole(client)
      return await readRows(client, query, limits)
    } finally {
      await client.end().catch(() => undefined)
    }
  }

  async #prepare(): Promise<string> {
    const client = clientOf(this.#options.url, CONNECT_TIMEOUT_MS)
    await client.connect()
    try {
      return await prepareReaderRole(client, this.#options)
    } finally {
      await client.end().catch(() => undefined)
    }
  }

  async #connect(): Promise<pg.Client> {
    const { url, password, timeoutMs } = this.#options
    this.#role ??= this.#prepare()
    const role = await this.#role.catch((error: unknown) => {
      // An administrator may have helped by the next time.
      this.#role = undefined
      throw error
    })
    const address = new URL(url)
    address.username = encodeURIComponent(role)
    address.password = password
    // These parameters would override the role and its password.
    for (const name of ['user', 'password']) address.searchParams.delete(name)
    const client = clientOf(address.href, timeoutMs)
    try {
      await client.connect()
      return client
    } catch (error) {
      await client.end().catch(() => undefined)
      this.#role = undefined
      if ((error as { readonly code?: unknown }).code !== INVALID_PASSWORD) throw error
      throw new ReaderRoleError(roleStatement(role, password, 'ALTER'), error)
    }
  }
}

function clientOf(url: string, timeoutMs: number): pg.Client {
  const client = new pg.Client({
    connectionString: url,
    application_name: 'sluice sql',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    statement_timeout: timeoutMs,
    // When the server's machine is gone, nobody else ends the wait.
    query_timeout: timeoutMs + CONNECT_TIMEOUT_MS,
    // Every value as PostgreSQL writes it.
    types: { getTypeParser: () => (text: string) => text },
  })
  // A connection that breaks while idle says so here; the query that needs it fails as well.
  client.on('error', () => undefined)
  return client
}
