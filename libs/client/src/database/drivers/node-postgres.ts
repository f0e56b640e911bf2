import { type Driver, failCommit, overlay, type Run } from './driver.js'
import type { StatementGuard } from './statement-guard.js'

export interface PgPool {
  readonly totalCount?: number
  readonly options?: { readonly max?: number }
  query(sql: string): Promise<unknown>
  connect(): Promise<PgClient>
  end?(): Promise<void>
}

export interface PgClient {
  query(statement: string | Statement | Submittable, ...rest: readonly unknown[]): unknown
  on(event: 'error', listener: () => void): unknown
  off(event: 'error', listener: () => void): unknown
  release(isBroken?: boolean): void
  end(): Promise<void>
}

interface Statement {
  readonly text?: string
  readonly callback?: unknown
}

/** A cursor or a stream. It occupies the connection until it has been read or closed. */
interface Submittable extends Statement {
  submit: (connection: unknown) => unknown
  handleReadyForQuery: (...parts: unknown[]) => void
  handleError: (...parts: unknown[]) => void
  destroy?(): void
  close?(callback: () => void): void
}

type Callback = (error: unknown, result?: unknown) => void

export const nodePostgres: Driver<PgPool> = {
  matches: (handle) => typeof handle.query === 'function',
  isPool: (handle) => handle.totalCount !== undefined,
  describe: (pool) => ({ identity: pool, size: pool.options?.max }),
  run: (handle, sql) => handle.query(sql),
  runsScripts: (handle) => 'escapeLiteral' in handle,
  abandon: (client) => client.end?.() ?? failCommit((sql) => client.query(sql)),
  transact: async (pool, guard, body) =>
    lendConnection(await pool.connect(), guard, async (client, run) => {
      await run('BEGIN')
      await body(client, run)
      await client.query('COMMIT')
    }),
}

/**
 * Lends a guarded view of a pooled connection to `transact`, which sends BEGIN and COMMIT. Whatever `transact` does, the
 * connection is released afterwards, and has no open transaction unless it is released as broken.
 */
export async function lendConnection(
  connection: PgClient,
  guard: StatementGuard,
  transact: (client: PgClient, run: Run) => Promise<unknown>,
  release = (isBroken: boolean): void => connection.release(isBroken),
): Promise<void> {
  const state = { isBroken: false, hasEnded: false }
  // Without a listener, a connection that breaks between two statements would crash the process.
  const onError = (): void => void (state.isBroken = true)
  connection.on('error', onError)
  const send = async (statement: string | Statement, values?: unknown): Promise<unknown> =>
    await connection.query(statement, values)
  const sendGuarded = async (statement: string | Statement, values: unknown): Promise<unknown> => {
    const sql = typeof statement === 'string' ? statement : (statement.text ?? '')
    const isDecision = guard.isDecision(sql)
    if (!isDecision) guard.admit(sql)
    const result = await guard.track(send(statement, values))
    state.hasEnded ||= isDecision
    return result
  }
  const query: PgClient['query'] = (statement, ...rest) => {
    const config: Statement = typeof statement === 'string' ? { text: statement } : statement
    if ('submit' in config) return connection.query(guardSubmittable(config as Submittable, guard), ...rest)
    const callback = [...rest, config.callback].find((part): part is Callback => typeof part === 'function')
    if (callback === undefined) return sendGuarded(statement, rest[0])
    sendGuarded(overlay(config, { callback: undefined }), rest.find(Array.isArray)).then(
      (result) => callback(null, result),
      callback,
    )
    return undefined
  }
  try {
    await transact(overlay(connection, { query, release: () => undefined }), send)
  } finally {
    guard.release()
    if (!state.hasEnded) await send('ROLLBACK').catch(onError)
    release(state.isBroken)
    if (!state.isBroken) connection.off('error', onError)
  }
}

/** Closes a cursor or a stream when the handler ends, because it would block the commit or the rollback. */
function guardSubmittable(statement: Submittable, guard: StatementGuard): Submittable {
  guard.admit(statement.text)
  if (!('destroy' in statement || 'close' in statement)) return statement
  const { submit } = statement
  statement.submit = (connection) => {
    const result = submit.call(statement, connection)
    const forget = guard.onClose(() => {
      if (statement.destroy === undefined) statement.close?.(() => undefined)
      else statement.destroy()
    })
    for (const name of ['handleReadyForQuery', 'handleError'] as const) {
      const handle = statement[name]
      statement[name] = (...parts) => {
        forget()
        handle.apply(statement, parts)
      }
    }
    return result
  }
  return statement
}
