import type { Run } from './drivers/driver.js'
import { ABORTED, hasSqlState, isAborted } from './sql-state.js'

const SAVEPOINT = 'SAVEPOINT sluice_outbox'

/**
 * Runs a statement, and undoes its failure. The savepoint is part of the same query, so it cannot undo a concurrent statement of
 * the application.
 * @param abandon is called if the failure cannot be undone
 */
export async function runInSavepoint(
  runScript: Run,
  statement: string,
  abandon: () => Promise<unknown>,
): Promise<void> {
  try {
    await runScript(`${SAVEPOINT}; ${statement}; RELEASE ${SAVEPOINT}`)
  } catch (error) {
    const wasRejected = hasSqlState(error, ABORTED) || hasSqlState(error, '25P01')
    if (!wasRejected)
      await recover(runScript, error).catch(async () => {
        if (await isAborted(runScript)) await abandon()
      })
    throw error
  }
}

async function recover(runScript: Run, error: unknown): Promise<void> {
  // After a timeout in the driver, the statement may have succeeded and released its savepoint.
  if (isFromServer(error) || (await isAborted(runScript)))
    await runScript(`ROLLBACK TO ${SAVEPOINT}; RELEASE ${SAVEPOINT}`)
}

function isFromServer(error: unknown): boolean {
  const { cause } = error as { readonly cause?: unknown }
  return ((cause ?? error) as { readonly severity?: string }).severity !== undefined
}
