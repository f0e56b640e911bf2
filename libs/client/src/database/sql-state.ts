/** Returns whether PostgreSQL raised an error with this SQLSTATE code. Drizzle wraps such an error, and Prisma quotes it. */
export function hasSqlState(error: unknown, state: string): boolean {
  const { cause } = error as { readonly cause?: unknown }
  const { code, message = '' } = (cause ?? error) as { readonly code?: string; readonly message?: string }
  return code === state || message.includes(`Code: \`${state}\``)
}
