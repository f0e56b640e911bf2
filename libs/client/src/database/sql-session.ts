import { invalidMessage, SluiceError } from '../sluice-error.js'
import { type Driver, driverOf } from './drivers.js'

/** The SQLSTATE codes for a schema, table or function that does not exist. */
const MISSING = new Set(['3F000', '42P01', '42883'])
const INVALID_PREFIX = 'sluice.publish: '

/**
 * Calls the functions of the schema `sluice` through the user's pool or transaction. Statements have no parameters,
 * because the libraries pass them in different ways, and because PgBouncer then needs no prepared statement.
 */
export class SqlSession {
  readonly #handle: object
  readonly #driver: Driver

  private constructor(handle: object, driver: Driver) {
    this.#handle = handle
    this.#driver = driver
  }

  /** @param subject the name of the argument, for the error @throws TypeError */
  static ofPool(pool: unknown, subject: string): SqlSession {
    const driver = driverOf(pool, subject)
    if (!driver.isPool(pool as object))
      throw new TypeError(`${subject} must be a connection pool, not a transaction or a single connection.`)
    return new SqlSession(pool as object, driver)
  }

  /** @throws TypeError, SluiceError NOT_IN_TRANSACTION */
  static ofTransaction(transaction: unknown): SqlSession {
    const driver = driverOf(transaction, 'transaction')
    if (driver.isPool(transaction as object)) throw notInTransaction('it is a connection pool')
    return new SqlSession(transaction as object, driver)
  }

  /**
   * Returns the value of a SQL expression as text, or `undefined` if it is null.
   * @throws SluiceError SCHEMA_MISSING, INVALID_MESSAGE; any other error of the user's library, unchanged
   */
  async select(expression: string): Promise<string | undefined> {
    let result: unknown
    try {
      // The prefix keeps plugins that parse JSON results from changing the value.
      result = await this.#driver.run(this.#handle, `SELECT ':' || (${expression})::text AS result`)
    } catch (error) {
      throw explained(error)
    }
    const rows = (Array.isArray(result) ? result : (result as { rows: unknown }).rows) as readonly object[]
    const [value] = Object.values(rows[0]!) as readonly (string | null)[]
    return value?.slice(1)
  }

  /** Runs `body` in a new transaction of this pool, which is committed unless `body` throws. */
  async transact(body: (session: SqlSession, transaction: object) => Promise<void>): Promise<void> {
    await this.#driver.transact(this.#handle, (transaction) =>
      body(new SqlSession(transaction, this.#driver), transaction),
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

export function notInTransaction(reason: string): SluiceError {
  return new SluiceError(
    'NOT_IN_TRANSACTION',
    `The transaction option needs an open transaction, but ${reason}. The message would be published even after a rollback.`,
    { retriable: false, outcome: 'no' },
  )
}

/** Converts the errors that Sluice's SQL causes. Some libraries wrap PostgreSQL's error, or quote it. */
function explained(error: unknown): unknown {
  const { cause } = error as { readonly cause?: unknown }
  const { code, message = '' } = (cause ?? error) as { readonly code?: string; readonly message?: string }
  if (MISSING.has(code ?? '') || message.includes('schema "sluice" does not exist'))
    return new SluiceError(
      'SCHEMA_MISSING',
      'The database lacks the current schema "sluice". Run the SQL that `npx sluice outbox sql` prints.',
      { retriable: false, outcome: 'no', cause: error },
    )
  const at = message.indexOf(INVALID_PREFIX)
  return at === -1 ? error : invalidMessage(message.slice(at + INVALID_PREFIX.length), error)
}
