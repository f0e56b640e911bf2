import type { CaughtError } from '../caught-error.js'
import { type Body, type Driver, failCommit, type Run, unsafeDatabase } from './driver.js'
import { lendConnection, nodePostgres, type PgPool } from './node-postgres.js'
import { postgresJs, type Sql } from './postgres-js.js'

interface Drizzle {
  /** Set by `withReplicas`. */
  readonly $primary?: Drizzle
  readonly rollback?: unknown
  session?: { readonly client?: object } | undefined
  execute(sql: string): Promise<unknown>
  transaction(body: (transaction: Drizzle) => Promise<void>): Promise<unknown>
}

/** Drizzle is guarded in the driver below it, which every kind of its queries has to pass. */
export const drizzle: Driver<Drizzle> = {
  matches: (handle) => typeof handle.execute === 'function' && typeof handle.transaction === 'function',
  isPool: (handle) => backendOf(handle)?.isPool(clientOf(handle)) ?? handle.rollback === undefined,
  describe: (pool) => backendOf(pool)?.describe(clientOf(pool)) ?? { identity: pool },
  run: (handle, sql) => handle.execute(sql),
  runsScripts: (handle) => backendOf(handle)?.runsScripts(clientOf(handle)) === true,
  recreateError,
  abandon: (transaction) =>
    backendOf(transaction)?.abandon(clientOf(transaction)) ?? failCommit((sql) => transaction.execute(sql)),
  transact: async (pool, guard, body) => {
    const backend = backendOf(pool)
    if (backend === undefined) throw unsafeDatabase('this Drizzle database uses an unsupported driver')
    if (backend === nodePostgres)
      return lendConnection(await (clientOf(pool) as PgPool).connect(), guard, (client, run) =>
        transactOn(pool, client, (transaction) => enter(transaction, { client, run }, body)),
      )
    const sql = clientOf(pool) as Sql
    let lent: Lent | undefined
    const begin = (scope: (client: object) => Promise<void>): Promise<unknown> =>
      postgresJs.transact(sql, guard, (client, run) => {
        lent = { client, run }
        return scope(client)
      })
    return transactOn(pool, { begin }, (transaction) => enter(transaction, lent, body))
  },
}

/** A guarded connection. */
interface Lent {
  readonly client: object
  readonly run: Run
}

function clientOf(handle: Drizzle): object {
  return handle.session?.client ?? {}
}

function backendOf(handle: Drizzle): Driver | undefined {
  const client = clientOf(handle)
  if ('connect' in client && 'query' in client) return nodePostgres
  return 'unsafe' in client && !('query' in client) ? postgresJs : undefined
}

/** Lets Drizzle wrap the error of its driver, by running the statement on a client that only throws that error. */
async function recreateError(transaction: Drizzle, caught: CaughtError, statement: string): Promise<unknown> {
  const cause = (await backendOf(transaction)?.recreateError?.(clientOf(transaction), caught, statement)) as
    | Error
    | undefined
  if (cause === undefined) return undefined
  const session = sessionOn(transaction, { unsafe: () => Promise.reject(cause) })
  const failing = Object.create(transaction, { session: { value: session } }) as Drizzle
  // Applications can read the SQLSTATE without unwrapping the error.
  return failing
    .execute(statement)
    .catch((error: unknown) => Object.assign(error as Error, { code: caught.code }))
}

function sessionOn({ session }: Drizzle, client: object): Drizzle['session'] {
  return Object.create(session!, { client: { value: client } }) as Drizzle['session']
}

/** Calls `pool.transaction`, including any wrapper that the application has put around it, on another client. */
function transactOn(
  pool: Drizzle,
  client: object,
  body: (transaction: Drizzle) => Promise<void>,
): Promise<unknown> {
  const primary = pool.$primary ?? pool
  const { session } = primary
  primary.session = sessionOn(primary, client)
  try {
    return pool.transaction(body)
  } finally {
    primary.session = session
  }
}

async function enter(transaction: Drizzle, lent: Lent | undefined, body: Body): Promise<void> {
  if (lent?.client !== clientOf(transaction))
    throw unsafeDatabase("a wrapper of Drizzle's transaction() uses a connection of its own")
  await body(transaction, lent.run)
}
