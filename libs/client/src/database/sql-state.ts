import type { Run } from './drivers/driver.js'

export const ABORTED = '25P02'

/** Returns whether PostgreSQL raised an error with this SQLSTATE code. Drizzle wraps such an error, and Prisma quotes it. */
export function hasSqlState(error: unknown, state: string): boolean {
  const { cause } = error as { readonly cause?: unknown }
  const { code, message = '' } = (cause ?? error) as { readonly code?: string; readonly message?: string }
  return code === state || message.includes(`Code: \`${state}\``)
}

export function isAborted(run: Run): Promise<boolean> {
  return run('SELECT 1').then(
    () => false,
    // A timeout of this statement aborts the transaction too.
    (error: unknown) => hasSqlState(error, ABORTED) || hasSqlState(error, '57014'),
  )
}
