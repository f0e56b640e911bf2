import { randomBytes } from 'node:crypto'
import path from 'node:path'
import { decodeJson, encodeJson, parseSqlCall, type SqlResponse } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { networkReason, readIfPresent, writeDurably } from '@sluice/foundation'
import { ReaderRoleError, SqlReader } from '@sluice/postgres'

/** The tables that users may query. `metadata_state` is excluded, because it contains the hashes of access keys. */
const TABLES = [
  'record_batches',
  'messages',
  'partition_state',
  'consumer_cursors',
  'consumer_leases',
  'producer_sequences',
  'fenced_keys',
  'dedup_keys',
  'source_positions',
  'scheduled',
  'topics',
  'partitions',
  'replicas',
  'brokers',
  'producers',
  'consumers',
  'health_checks',
  'audit_events',
]
const TIMEOUT_MS = 10_000
/** Size limit of a query result, which must fit in one RPC frame. */
const CHARACTERS_MAX = 2_000_000
/** SQLSTATE classes for server-side failures: connection errors, lack of resources, shutdown and internal errors. */
const SERVER_FAILURES = /^(08|53|57P|58|XX)/
const QUERY_CANCELED = '57014'
const TOO_MANY_CONNECTIONS = '53300'

/** Runs users' SQL queries on this broker's database, under a read-only role. */
export class SqlCalls {
  readonly #databaseUrl: string
  readonly #passwordFile: string
  #reader: Promise<SqlReader> | undefined

  constructor({
    databaseUrl,
    dataDirectory,
  }: {
    readonly databaseUrl: string
    readonly dataDirectory: string
  }) {
    this.#databaseUrl = databaseUrl
    this.#passwordFile = path.join(dataDirectory, 'sql-reader.password')
  }

  /**
   * Runs a user's SQL query, and returns the encoded result.
   * @throws BrokerError INVALID_REQUEST, SQL_ROLE_MISSING, OVERLOADED, STORAGE_FAILED
   */
  async respond(payload: Uint8Array): Promise<Uint8Array> {
    const { query, rowsMax } = parseSqlCall(decodeJson(payload))
    this.#reader ??= this.#open()
    const reader = await this.#reader
    try {
      const response: SqlResponse = await reader.read(query, { rowsMax, charactersMax: CHARACTERS_MAX })
      return encodeJson(response)
    } catch (error) {
      throw failureOf(error)
    }
  }

  /**
   * Creates the client for the read-only database role. It reuses the password stored in the data directory, because
   * the broker may lack the privilege to change the role's password.
   */
  async #open(): Promise<SqlReader> {
    let password = (await readIfPresent(this.#passwordFile))?.trim() ?? ''
    if (password === '') {
      password = randomBytes(32).toString('hex')
      await writeDurably(this.#passwordFile, `${password}\n`)
    }
    return new SqlReader({ url: this.#databaseUrl, password, tables: TABLES, timeoutMs: TIMEOUT_MS })
  }
}

function failureOf(error: unknown): BrokerError {
  if (error instanceof ReaderRoleError)
    return new BrokerError('SQL_ROLE_MISSING', error.message, { outcome: 'no' })
  const { code } = error as { readonly code?: unknown }
  if (code === QUERY_CANCELED)
    return rejection(`the query exceeded the time limit of ${TIMEOUT_MS / 1000} seconds`)
  if (code === TOO_MANY_CONNECTIONS)
    return new BrokerError('OVERLOADED', 'too many SQL queries are running; retry later', { outcome: 'no' })
  const isOfServer = typeof code !== 'string' || code.length !== 5 || SERVER_FAILURES.test(code)
  if (!isOfServer) return rejection(`PostgreSQL rejected the query: ${networkReason(error)}`)
  return new BrokerError('STORAGE_FAILED', `the database could not run the query: ${networkReason(error)}`, {
    outcome: 'no',
  })
}

function rejection(message: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', message, { field: 'query', outcome: 'no' })
}
