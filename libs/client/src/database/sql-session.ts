import { invalidMessage, SluiceError } from '../sluice-error.js'
import { driverOf } from './drivers.js'
import { type Run, selectText } from './drivers/driver.js'
import { StatementGuard } from './drivers/statement-guard.js'
import { GuardedPool } from './guarded-pool.js'
import { runRecoverably } from './recoverable-statement.js'
import { hasSqlState } from './sql-state.js'

/** The SQLSTATE codes for a schema, table or function that does not exist. */
const MISSING = new Set(['3F000', '42P01', '42883'])
/** How the drivers say that a transaction has ended. */
const ENDED =
  /^(Transaction query already complete|Transaction is already|UNSAFE_TRANSACTION|Transaction API error: .*(already closed|not found|cannot be executed))/m
const INVALID_PREFIX = 'sluice.publish: '

/**
 * Calls the functions of the schema `sluice` through the user's pool or transaction. Statements have no parameters,
 * because the libraries pass them in different ways, and because PgBouncer then needs no prepared statement.
 */
export class SqlSession {
  readonly #run: Run
  readonly #pool: GuardedPool | undefined

  private constructor(run: Run, pool?: GuardedPool) {
    this.#run = async (sql) => {
      try {
        return await run(sql)
      } catch (error) {
        throw explained(error)
      }
    }
    this.#pool = pool
  }

  /** @param subject the name of the argument, for the error @throws TypeError */
  static ofPool(pool: unknown, subject: string): SqlSession {
    const driver = driverOf(pool, subject)
    if (!driver.isPool(pool as object))
      throw new TypeError(`${subject} must be a connection pool, not a transaction or a single connection.`)
    return new SqlSession((sql) => driver.run(pool as object, sql), new GuardedPool(pool as object, driver))
  }

  /**
   * Returns a session in the application's own transaction, which a failed statement does not abort.
   * @throws TypeError, SluiceError NOT_IN_TRANSACTION
   */
  static ofTransaction(transaction: unknown): Pick<SqlSession, 'execute'> {
    const driver = driverOf(transaction, 'transaction')
    const handle = transaction as object
    if (driver.isPool(handle)) throw notInTransaction('it is a connection pool')
    return new SqlSession((sql) => runRecoverably(driver, handle, sql))
  }

  /** The number of transactions that this pool runs concurrently, or infinity if its size is unknown. */
  get transactionsMax(): number {
    return this.#pool!.transactionsMax
  }

  /**
   * Returns the value of a SQL expression as text, or `undefined` if it is null.
   * @throws SluiceError SCHEMA_MISSING, INVALID_MESSAGE; any other error of the user's library, unchanged
   */
  select(expression: string): Promise<string | undefined> {
    return selectText(this.#run, expression)
  }

  /** Runs a statement that returns no rows. It throws the same errors as `select`. */
  async execute(statement: string): Promise<void> {
    await this.#run(statement)
  }

  /** Tests that this pool isolates its transactions. @throws SluiceError UNSAFE_DATABASE */
  verify(): Promise<void> {
    return this.#pool!.verify()
  }

  /**
   * Runs `body` in a new transaction of this pool, which is committed unless `body` throws. After `endHandler`, only
   * `session` can run statements, so what it then finds out still holds at the commit.
   * @param onStall receives POOL_EXHAUSTED
   */
  transact(
    body: (session: SqlSession, transaction: object, endHandler: () => Promise<void>) => Promise<void>,
    onStall: (error: SluiceError) => void,
  ): Promise<void> {
    const guard = new StatementGuard()
    return this.#pool!.transact(
      guard,
      (transaction, run) => body(new SqlSession(run), transaction, () => guard.endHandler()),
      onStall,
    )
  }
}

/** Returns bytes as a SQL expression. It contains only hex digits, so no content can be read as SQL. */
export function sqlBytes(value: string | Uint8Array | undefined): string {
  return value === undefined ? 'NULL::bytea' : `decode('${Buffer.from(value).toString('hex')}', 'hex')`
}

/** Returns a string as a SQL expression, in the same safe way as `sqlBytes`. */
export function sqlText(value: string | undefined): string {
  return `convert_from(${sqlBytes(value)}, 'UTF8')`
}

function notInTransaction(reason: string): SluiceError {
  return new SluiceError(
    'NOT_IN_TRANSACTION',
    `The transaction option needs an open transaction, but ${reason}. The message would be published even after a rollback.`,
    { retriable: false, outcome: 'no' },
  )
}

/** Converts the errors that Sluice's SQL causes. Some libraries wrap PostgreSQL's error, or quote it. */
function explained(error: unknown): unknown {
  const { cause } = error as { readonly cause?: unknown }
  if (cause instanceof SluiceError) return cause
  const { code, message = '' } = (cause ?? error) as { readonly code?: string; readonly message?: string }
  if (hasSqlState(error, '25P01')) return notInTransaction('this connection has none: send BEGIN first')
  if (ENDED.test(message)) return notInTransaction('it has already ended')
  if (MISSING.has(/Raw query failed. Code: `(\w+)`/.exec(message)?.[1] ?? code ?? ''))
    return new SluiceError(
      'SCHEMA_MISSING',
      'The database lacks the current schema "sluice". Run the SQL that `npx sluice outbox sql` prints.',
      { retriable: false, outcome: 'no', cause: error },
    )
  const at = message.indexOf(INVALID_PREFIX)
  return at === -1 ? error : invalidMessage(message.slice(at + INVALID_PREFIX.length), error)
}
