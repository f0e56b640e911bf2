import { fixedFormats } from '@sluice/foundation'
import {
  CompiledQuery,
  type DatabaseConnection,
  type Dialect,
  type Driver,
  PostgresDialect,
  type PostgresDialectConfig,
  PostgresDriver,
  type QueryResult,
  type TransactionSettings,
} from 'kysely'
import type pg from 'pg'
import { commitsOnDisk } from './crash-safety.js'
import { checkHashes } from './hash-examples.js'

/**
 * The server ends an idle transaction after this time, which releases the locks of a broker that has disappeared. The
 * triggers of `prove_rows` recognise a broker by this value together with `sluice.broker`, so it must never change.
 */
export const IDLE_TRANSACTION_MS = 120_000
const SET_UP_TIMEOUT_MS = 5_000
/** PostgreSQL 15, in the format of `server_version_num`. */
export const VERSION_MIN = 150_000

/**
 * Applies durable commits, timeouts and fixed formats to every statement of a connection pool.
 *
 * A direct connection receives the settings once. A pooler such as PgBouncer rejects them as startup parameters, and
 * may run each transaction on another server session, which other clients share. Behind a pooler, every statement
 * therefore runs in a transaction that sets them locally.
 */
export class SessionSettings {
  readonly statementTimeoutMs: number
  #isPooled = false

  constructor(statementTimeoutMs: number) {
    this.statementTimeoutMs = statementTimeoutMs
  }

  /** True once any connection has been found to go through a pooler. */
  get isPooled(): boolean {
    return this.#isPooled
  }

  async setUp(client: pg.ClientBase): Promise<void> {
    const timed = (text: string): pg.QueryConfig & { query_timeout: number } => ({
      text,
      query_timeout: SET_UP_TIMEOUT_MS,
    })
    const { rows } = await client.query<{ pid: number; version: string }>(
      timed("SELECT pg_backend_pid() AS pid, current_setting('server_version_num') AS version"),
    )
    // Any new connection may lead to another server. `openDatabase` rejects an older one, which lacks the functions.
    if (Number(rows[0]?.version) >= VERSION_MIN) await checkHashes((text) => client.query(timed(text)))
    // A pooler announces a process id of its own at login, because no server process belongs to the client.
    if (rows[0]?.pid === (client as { readonly processID?: unknown }).processID)
      await client.query(timed(this.statement('session')))
    else this.#isPooled = true
  }

  statement(scope: 'session' | 'transaction'): string {
    const isLocal = scope === 'transaction'
    const formats = isLocal && !this.#isPooled ? '' : `${fixedFormats(scope)};`
    const isolation = isLocal ? '' : "SET default_transaction_isolation = 'read committed';"
    // The value `replica` disables the triggers of the proofs. A role that may not change it gets an error that names it.
    return `${formats} ${isolation} ${commitsOnDisk(scope)},
      CASE WHEN current_setting('session_replication_role') = 'replica' ${isLocal ? '' : "OR current_setting('is_superuser') = 'on'"}
        THEN set_config('session_replication_role', 'origin', ${isLocal}) END,
      set_config('sluice.broker', 'on', ${isLocal}),
      set_config('statement_timeout', '${this.statementTimeoutMs}', ${isLocal}),
      set_config('idle_in_transaction_session_timeout', '${IDLE_TRANSACTION_MS}', ${isLocal})`
  }

  /** The pool must call `setUp` for each new connection. */
  dialect(config: PostgresDialectConfig): Dialect {
    const dialect = new PostgresDialect(config)
    dialect.createDriver = () => new SettingDriver(new PostgresDriver(config), this)
    return dialect
  }
}

class SettingDriver implements Driver {
  readonly #plain: Driver
  readonly #settings: SessionSettings

  constructor(plain: Driver, settings: SessionSettings) {
    this.#plain = plain
    this.#settings = settings
  }

  init(): Promise<void> {
    return this.#plain.init()
  }

  async acquireConnection(): Promise<SettingConnection> {
    return new SettingConnection(await this.#plain.acquireConnection(), this.#settings)
  }

  async beginTransaction(connection: SettingConnection, mode: TransactionSettings): Promise<void> {
    const isolation = `ISOLATION LEVEL ${mode.isolationLevel ?? 'read committed'}`
    const begin = `BEGIN ${isolation} ${mode.accessMode ?? ''}; ${this.#settings.statement('transaction')}`
    connection.isInTransaction = true
    try {
      await connection.executeQuery(CompiledQuery.raw(begin))
    } catch (error) {
      // Kysely does not roll back a transaction that failed to begin.
      await this.rollbackTransaction(connection).catch(() => undefined)
      throw error
    }
  }

  commitTransaction(connection: SettingConnection): Promise<void> {
    connection.isInTransaction = false
    return this.#plain.commitTransaction(connection.plain)
  }

  rollbackTransaction(connection: SettingConnection): Promise<void> {
    connection.isInTransaction = false
    return this.#plain.rollbackTransaction(connection.plain)
  }

  releaseConnection(connection: SettingConnection): Promise<void> {
    return this.#plain.releaseConnection(connection.plain)
  }

  destroy(): Promise<void> {
    return this.#plain.destroy()
  }
}

/** A connection that, behind a pooler, gives each statement outside a transaction a transaction of its own. */
class SettingConnection implements DatabaseConnection {
  readonly plain: DatabaseConnection
  isInTransaction = false
  readonly #settings: SessionSettings

  constructor(plain: DatabaseConnection, settings: SessionSettings) {
    this.plain = plain
    this.#settings = settings
  }

  executeQuery<R>(query: CompiledQuery): Promise<QueryResult<R>> {
    const needsTransaction = this.#settings.isPooled && !this.isInTransaction
    return needsTransaction ? this.#executeAlone(query) : this.plain.executeQuery(query)
  }

  streamQuery<R>(query: CompiledQuery, chunkSize: number): AsyncIterableIterator<QueryResult<R>> {
    return this.plain.streamQuery(query, chunkSize)
  }

  async #executeAlone<R>(query: CompiledQuery): Promise<QueryResult<R>> {
    const run = (text: string): Promise<unknown> => this.plain.executeQuery(CompiledQuery.raw(text))
    try {
      await run(`BEGIN ISOLATION LEVEL read committed; ${this.#settings.statement('transaction')}`)
      const result = await this.plain.executeQuery<R>(query)
      await run('COMMIT')
      return result
    } catch (error) {
      await run('ROLLBACK').catch(() => undefined)
      throw error
    }
  }
}
