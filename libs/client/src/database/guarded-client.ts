import { SluiceError } from '../sluice-error.js'

/** A connection from a pool of node-postgres. */
export interface PoolClient {
  query(statement: string | { readonly text?: string }, ...rest: readonly unknown[]): Promise<unknown>
  on(event: 'error', listener: () => void): unknown
  off(event: 'error', listener: () => void): unknown
  release(isBroken?: boolean): void
}

/**
 * Wraps a pooled connection for the duration of one transaction. After `close`, it accepts only the statement that ends
 * the transaction, and after `release` none, so that a part of a handler that is still running cannot write.
 */
export function guardedClient(connection: PoolClient): {
  readonly client: PoolClient
  readonly close: () => void
} {
  let state: 'open' | 'closing' | 'released' = 'open'
  let isBroken = false
  // Without a listener, a connection that breaks between two statements would crash the process.
  const onError = (): void => void (isBroken = true)
  connection.on('error', onError)
  const guards: Pick<PoolClient, 'query' | 'release'> = {
    query(statement, ...rest) {
      const text = typeof statement === 'string' ? statement : statement.text
      if (state === 'open' || (state === 'closing' && /^(commit|rollback)$/i.test(text ?? '')))
        return connection.query(statement, ...rest)
      return Promise.reject(transactionEnded())
    },
    release(isUnusable) {
      // Only the owner of the transaction releases the connection.
      if (state !== 'closing') return
      state = 'released'
      connection.release(isBroken || isUnusable === true)
      connection.off('error', onError)
    },
  }
  const client = new Proxy(connection, {
    get: (target, name) =>
      name === 'query' || name === 'release' ? guards[name] : (Reflect.get(target, name) as unknown),
  })
  return { client, close: () => void (state = state === 'open' ? 'closing' : state) }
}

export function transactionEnded(): SluiceError {
  return new SluiceError(
    'NOT_IN_TRANSACTION',
    'The transaction has ended, because its handler has returned, thrown or timed out. Await every statement in the handler.',
    { retriable: false, outcome: 'no' },
  )
}
