import { SluiceError } from '../../sluice-error.js'
import type { CaughtError } from '../caught-error.js'
import type { StatementGuard } from './statement-guard.js'

/** Runs a statement without parameters. The result is an array of rows, or has one in `rows`. */
export type Run = (sql: string) => Promise<unknown>

/** The body of a transaction. `transaction` is for the handler, and `run` bypasses the guard. */
export type Body = (transaction: object, run: Run) => Promise<void>

interface PoolInfo {
  /** The same object for all handles that are known to share the pool. */
  readonly identity: object
  /** The maximum number of connections, if the driver exposes it. */
  readonly size?: number | undefined
}

/** How to use the pools and transactions of one PostgreSQL library. The client depends on none of them. */
export interface Driver<Handle extends object = object> {
  matches(handle: Partial<Handle>): boolean
  /** Returns false for a transaction, and for a single connection that may be in one. */
  isPool(handle: Handle): boolean
  describe(pool: Handle): PoolInfo
  run(handle: Handle, sql: string): Promise<unknown>
  /** Returns whether `run` is known to take several statements, and the transaction can safely continue if they fail. */
  runsScripts(handle: Handle): boolean
  /**
   * Returns the error that `run` would have thrown if PostgreSQL had not caught it. It is needed unless `runsScripts` is true.
   * @throws an error of the driver, after which the transaction may be aborted
   */
  recreateError?(transaction: Handle, caught: CaughtError, statement: string): Promise<unknown>
  /** Makes the commit of an aborted transaction fail. */
  abandon(transaction: Handle): Promise<unknown>
  /**
   * Runs `body` in a new transaction, which is committed unless `body` throws. Every statement of the transaction object,
   * and of anything derived from it, passes `guard` when it is executed.
   * @throws SluiceError UNSAFE_DATABASE
   */
  transact(pool: Handle, guard: StatementGuard, body: Body): Promise<unknown>
}

/** Returns the value of a SQL expression as text, or `undefined` if it is null. */
export async function selectText(run: Run, expression: string): Promise<string | undefined> {
  // The prefix keeps plugins that parse JSON results from changing the value.
  const result = await run(`SELECT ':' || (${expression})::text AS result`)
  const rows = (Array.isArray(result) ? result : (result as { rows: unknown }).rows) as readonly object[]
  const [value] = Object.values(rows[0]!) as readonly (string | null)[]
  return value?.slice(1)
}

/**
 * Replaces an aborted transaction with one that cannot commit, for a driver that hides its connection. The commit fills the cursor,
 * and so fails to cast the text.
 */
export async function failCommit(run: Run): Promise<void> {
  await run('ROLLBACK AND CHAIN')
  await run(
    "DECLARE sluice_outbox CURSOR WITH HOLD FOR SELECT ('A write to the outbox has aborted this transaction' || left(random()::text, 0))::integer",
  )
}

export function unsafeDatabase(reason: string): SluiceError {
  return new SluiceError(
    'UNSAFE_DATABASE',
    `The database option cannot apply messages exactly once, because ${reason}. Use a setup that docs/guides/database-drivers.md lists.`,
    { retriable: false, outcome: 'no' },
  )
}

export function overlay<Target extends object>(target: Target, members: Partial<Target>): Target {
  return new Proxy(target, {
    get: (_target, name) => Reflect.get(Object.hasOwn(members, name) ? members : target, name) as unknown,
  })
}
