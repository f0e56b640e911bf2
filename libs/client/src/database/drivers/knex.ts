import { type Driver, unsafeDatabase } from './driver.js'
import { lendConnection, type PgClient } from './node-postgres.js'

interface Knex {
  readonly isTransaction?: boolean
  readonly client: {
    readonly driver?: { readonly Client?: unknown }
    readonly pool?: { readonly max?: number }
    acquireConnection(): Promise<PgClient & { __knex__disposed?: string }>
    releaseConnection(connection: object): unknown
  }
  raw(sql: string): Promise<unknown>
  transaction(body: (transaction: Knex) => Promise<void>, options: object): Promise<unknown>
  isCompleted(): boolean
}

export const knex: Driver<Knex> = {
  matches: (handle) => typeof handle === 'function' && 'raw' in handle,
  isPool: (handle) => handle.isTransaction !== true,
  describe: ({ client }) => ({ identity: client.pool ?? client, size: client.pool?.max }),
  run: (handle, sql) => handle.raw(sql),
  runsScripts: ({ client }) => client.driver?.Client !== undefined,
  abandon: async ({ client }) => (await client.acquireConnection()).end(),
  transact: async (pool, guard, body) => {
    const connection = await pool.client.acquireConnection()
    const release = (isBroken: boolean): void => {
      if (isBroken) connection.__knex__disposed ??= 'The connection is broken.'
      pool.client.releaseConnection(connection)
    }
    if (typeof connection.on !== 'function') {
      release(false)
      throw unsafeDatabase('this Knex client does not use node-postgres')
    }
    await lendConnection(
      connection,
      guard,
      (client, run) =>
        pool.transaction(
          async (transaction) => {
            // Knex calls this function even if BEGIN has failed.
            if (!transaction.isCompleted()) await body(transaction, run)
          },
          { connection: client, doNotRejectOnRollback: true },
        ),
      release,
    )
  },
}
