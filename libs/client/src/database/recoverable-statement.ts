/* PostgreSQL turns the COMMIT of an aborted transaction into a rollback, which most drivers report as a success. */
import { CaughtError } from './caught-error.js'
import { runCaught } from './caught-statement.js'
import type { Driver, Run } from './drivers/driver.js'
import { explained, saysEnded } from './explained-error.js'
import { runInSavepoint } from './savepoint.js'
import { ABORTED, hasSqlState, isAborted } from './sql-state.js'

/** By transaction. It resolves when all of its statements so far have ended. */
const settled = new WeakMap<object, Promise<void>>()

/**
 * Runs a statement whose failure does not abort the transaction. A timeout can still abort it outside the protected part, such as
 * during parsing, and its commit then fails.
 */
export async function runRecoverably(driver: Driver, transaction: object, statement: string): Promise<void> {
  const own = attempt(driver, transaction, statement)
  settled.set(
    transaction,
    Promise.allSettled([settled.get(transaction), own]).then(() => undefined),
  )
  try {
    await own
  } catch (error) {
    // `Promise.all` rejects with the first error, and a commit must not overtake the recovery from another.
    await settled.get(transaction)
    throw error
  }
}

/** Runs a statement without which the transaction must not commit. If it fails, so does the commit. It never rejects. */
export async function runOrFailCommit(driver: Driver, transaction: object, statement: string): Promise<void> {
  // While a concurrent write recovers from its failure, the transaction rejects every statement.
  for (let awaited; awaited !== settled.get(transaction);) await (awaited = settled.get(transaction))
  try {
    await driver.run(transaction, statement)
  } catch (error) {
    // An error of the application has aborted the transaction, and the application decides how far to roll it back.
    if (hasSqlState(error, ABORTED) || saysEnded(error)) return
    await driver.abandon(transaction).catch(() => undefined)
  }
}

async function attempt(driver: Driver, transaction: object, statement: string): Promise<void> {
  // If the connection is lost, the first error is the useful one.
  const abandon = (): Promise<unknown> => driver.abandon(transaction).catch(() => undefined)
  const run: Run = async (sql) => await driver.run(transaction, sql)
  if (driver.runsScripts(transaction)) return runInSavepoint(run, statement, abandon)
  const abandonIfAborted = async (error: unknown): Promise<void> => {
    // The application may recover from an error of its own, with a savepoint.
    if (!hasSqlState(error, ABORTED) && (await isAborted(run))) await abandon()
  }
  const runOrAbandon: Run = (sql) =>
    run(sql).catch(async (error: unknown) => {
      await abandonIfAborted(error)
      throw error
    })
  try {
    await runCaught(runOrAbandon, driver.describe(transaction).identity, statement)
  } catch (error) {
    // An error that becomes a SluiceError needs no class of the driver.
    if (!(error instanceof CaughtError) || explained(error) !== error) throw error
    const recreated = await driver.recreateError?.(transaction, error, statement).catch(abandonIfAborted)
    throw hasSqlState(recreated ?? {}, error.code) ? recreated : error
  }
}
