import { shown } from '../shown.js'
import { guardedClient, type PoolClient, transactionEnded } from './guarded-client.js'

/** The members by which the PostgreSQL libraries are recognised and used. The client depends on none of them. */
interface Handle {
  readonly isTransaction?: boolean
  readonly totalCount?: number
  readonly rollback?: unknown
  readonly savepoint?: unknown
  readonly $connect?: unknown
  readonly selectFrom?: unknown
  $queryRawUnsafe?(sql: string): Promise<unknown>
  $transaction?(body: Body, options: object): Promise<unknown>
  unsafe?(sql: string): Promise<unknown>
  begin?(body: Body): Promise<unknown>
  raw?(sql: string): Promise<unknown>
  executeQuery?(query: object): Promise<unknown>
  execute?(sql: string): Promise<unknown>
  transaction?(body?: Body): Promise<unknown> & { execute(body: Body): Promise<unknown> }
  query?(sql: string): Promise<unknown>
  connect?(): Promise<PoolClient>
  withPlugin?(plugin: object): object
  readonly session?: { client?: Partial<PoolClient> }
}

type Body = (transaction: object) => Promise<void>

/** How to use the pools and transactions of one PostgreSQL library. */
export interface Driver {
  readonly matches: (handle: Handle) => boolean
  /** Returns false for a transaction, and for a single connection that may be in one. */
  readonly isPool: (handle: Handle) => boolean
  /** Runs a statement without parameters. The result is an array of rows, or has one in `rows`. */
  readonly run: (handle: Handle, sql: string) => Promise<unknown>
  /** Runs `body` in a new transaction, which is committed unless `body` throws. Afterwards, the transaction object
   * rejects statements: they would run outside the transaction, or in that of another message. */
  readonly transact: (pool: Handle, body: Body) => Promise<unknown>
}

const DRIVERS: Readonly<Record<string, Driver>> = {
  Prisma: {
    matches: (handle) => typeof handle.$queryRawUnsafe === 'function',
    isPool: (handle) => handle.$connect !== undefined,
    run: (handle, sql) => handle.$queryRawUnsafe!(sql),
    transact: (pool, body) => pool.$transaction!(body, { maxWait: 2 ** 31 - 1, timeout: 2 ** 31 - 1 }),
  },
  'postgres.js': {
    matches: (handle) => typeof handle.unsafe === 'function',
    isPool: (handle) => handle.savepoint === undefined && handle.begin !== undefined,
    run: (handle, sql) => handle.unsafe!(sql),
    transact: (pool, body) => pool.begin!(body),
  },
  Knex: {
    matches: (handle) => typeof handle === 'function' && 'raw' in handle,
    isPool: (handle) => handle.isTransaction !== true,
    run: (handle, sql) => handle.raw!(sql),
    transact: (pool, body) => pool.transaction!(body),
  },
  Kysely: {
    matches: (handle) => handle.selectFrom !== undefined && typeof handle.executeQuery === 'function',
    isPool: (handle) => handle.isTransaction !== true,
    run: (handle, sql) =>
      handle.executeQuery!({
        sql,
        parameters: [],
        query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] },
        queryId: { queryId: 'sluice' },
      }),
    transact: (pool, body) =>
      pool.transaction!().execute(async (transaction: Handle) => {
        let isOpen = true
        const guard = {
          transformQuery: ({ node }: { readonly node: object }) => {
            if (!isOpen) throw transactionEnded()
            return node
          },
          transformResult: ({ result }: { readonly result: object }) => Promise.resolve(result),
        }
        try {
          await body(transaction.withPlugin!(guard))
        } catch (error) {
          isOpen = false
          // Kysely queues concurrent statements, but not the rollback. This one waits until the queue is empty.
          await DRIVERS['Kysely']!.run(transaction, 'SELECT').catch(() => undefined)
          throw error
        }
        isOpen = false
      }),
  },
  Drizzle: {
    matches: (handle) => typeof handle.execute === 'function' && typeof handle.transaction === 'function',
    isPool: (handle) => handle.rollback === undefined,
    run: (handle, sql) => handle.execute!(sql),
    transact: (pool, body) =>
      pool.transaction!((transaction: Handle) => {
        const { session } = transaction
        if (session?.client?.release === undefined) return body(transaction)
        // Drizzle is running on a connection of node-postgres.
        const { client, close } = guardedClient(session.client as PoolClient)
        session.client = client
        return body(transaction).finally(close)
      }),
  },
  'node-postgres': {
    matches: (handle) => typeof handle.query === 'function',
    isPool: (handle) => handle.totalCount !== undefined,
    run: (handle, sql) => handle.query!(sql),
    transact: async (pool, body) => {
      const { client, close } = guardedClient(await pool.connect!())
      let isBroken = false
      try {
        await client.query('BEGIN')
        await body(client).finally(close)
        await client.query('COMMIT')
      } catch (error) {
        close()
        await client.query('ROLLBACK').catch(() => (isBroken = true))
        throw error
      } finally {
        client.release(isBroken)
      }
    },
  },
}

/** Returns the driver for a pool or transaction. @throws TypeError naming `subject` */
export function driverOf(handle: unknown, subject: string): Driver {
  const isObject = typeof handle === 'function' || (typeof handle === 'object' && handle !== null)
  const driver = isObject
    ? Object.values(DRIVERS).find(({ matches }) => matches(handle as Handle))
    : undefined
  if (driver !== undefined) return driver
  // A string is not shown, because it may be a connection URL with a password.
  const given =
    typeof handle === 'string'
      ? 'a string'
      : handle instanceof Promise
        ? 'a promise'
        : isObject
          ? 'this object'
          : shown(handle)
  throw new TypeError(`${subject} must come from ${Object.keys(DRIVERS).join(', ')}, but ${given} does not.`)
}
