import type { SluiceError } from '../sluice-error.js'
import { driverOf } from './drivers.js'
import { type Run, selectText } from './drivers/driver.js'
import { StatementGuard } from './drivers/statement-guard.js'
import { explained, notInTransaction } from './explained-error.js'
import { GuardedPool } from './guarded-pool.js'
import { runOrFailCommit, runRecoverably } from './recoverable-statement.js'

/** A session in the application's own transaction. */
export interface JoinedSession extends Pick<SqlSession, 'execute'> {
  /** Runs a statement that undoes earlier ones. It never rejects: if the statement fails, so does the commit. */
  undo(statement: string): Promise<void>
}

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
  static ofTransaction(transaction: unknown): JoinedSession {
    const driver = driverOf(transaction, 'transaction')
    const handle = transaction as object
    if (driver.isPool(handle)) throw notInTransaction('it is a connection pool')
    const session = new SqlSession((sql) => runRecoverably(driver, handle, sql))
    return {
      execute: (statement) => session.execute(statement),
      undo: (statement) => runOrFailCommit(driver, handle, statement),
    }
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
