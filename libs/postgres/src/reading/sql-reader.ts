import pg from 'pg'
import { checkReaderRole, prepareReaderRole, ReaderRoleError, roleStatement } from './reader-role.js'
import { type ReadLimits, readRows, type SqlRows } from './read-rows.js'

const CONNECT_TIMEOUT_MS = 5000
const INVALID_PASSWORD = '28P01'

export interface SqlReaderOptions {
  /** The connection string of the role that owns the tables. */
  readonly url: string
  /** The password for the read-only PostgreSQL role that runs users' queries: random letters and digits. */
  readonly password: string
  /** Tables and views that users may read. */
  readonly tables: readonly string[]
  /** The query timeout. */
  readonly timeoutMs: number
}

/** Runs users' SQL queries under a dedicated role, which owns nothing and can read only the listed tables. */
export class SqlReader {
  readonly #options: SqlReaderOptions
  /** The name of the read-only PostgreSQL role for users' queries, once it has been created and granted access. */
  #role: Promise<string> | undefined

  constructor(options: SqlReaderOptions) {
    this.#options = options
  }

  /**
   * Runs a user's SQL query on a new connection under the read-only role, and returns its first rows.
   * @throws ReaderRoleError, or an error from PostgreSQL
   */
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
      // Do not cache the failure: an administrator may fix the role before the next query.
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
    // The server cannot enforce statement_timeout if its machine is down, so the client needs a timeout too.
    query_timeout: timeoutMs + CONNECT_TIMEOUT_MS,
    // Return every value in PostgreSQL's text format.
    types: { getTypeParser: () => (text: string) => text },
  })
  // An idle connection reports errors here. They can be ignored, because the next query fails too.
  client.on('error', () => undefined)
  return client
}
