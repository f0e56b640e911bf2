import { delay, systemClock } from '@sluice/foundation'
import type { PostgresPool, PostgresPoolClient, PostgresQueryResult } from 'kysely'
import type pg from 'pg'
import { CopyInput } from './copy-input.js'
import { expirePlans, namedStatementOf } from './prepared-statements.js'
import type { SessionSettings } from './session-settings.js'

/** The server counts as unreachable this long after the statement timeout. */
const GRACE_MS = 2_000
const END_MS = 5_000

type OnFailure = ((error: unknown) => void) | undefined

/**
 * Adds a client-side timeout to a pool. PostgreSQL cancels slow statements itself, but if its machine disappears, no
 * response arrives and TCP retransmits for about 15 minutes.
 */
export function timedPool(pool: pg.Pool, settings: SessionSettings, onFailure?: OnFailure): PostgresPool {
  return {
    options: pool.options,
    // Kysely's client type also supports cursors, which are not used.
    connect: async () =>
      new TimedConnection(await pool.connect(), settings, onFailure) as unknown as PostgresPoolClient,
    end: async () => {
      const ended = new AbortController()
      const end = pool.end().finally(() => ended.abort())
      await Promise.race([end, delay(END_MS, ended.signal).catch(() => end)])
    },
  }
}

class TimedConnection {
  readonly #client: pg.PoolClient
  readonly #settings: SessionSettings
  readonly #onFailure: OnFailure
  #failure: Error | undefined

  constructor(client: pg.PoolClient, settings: SessionSettings, onFailure: OnFailure) {
    this.#onFailure = onFailure
    this.#client = client
    this.#settings = settings
  }

  async query<R>(sql: string, parameters: readonly unknown[]): Promise<PostgresQueryResult<R>> {
    // After a statement has timed out, a rollback would hang for just as long.
    if (this.#failure !== undefined) throw this.#failure
    let timer: NodeJS.Timeout | undefined
    const silence = new Promise<never>((_resolve, reject) => {
      const giveUp = (): void => {
        this.#failure = new Error(
          `PostgreSQL has not responded to a statement for ${this.#settings.statementTimeoutMs + GRACE_MS} ms`,
        )
        reject(this.#failure)
      }
      // Two timers, so that a process that was paused can still read a pending response after the first has expired.
      timer = systemClock.setTimeout(
        () => (timer = systemClock.setTimeout(giveUp, GRACE_MS)),
        this.#settings.statementTimeoutMs,
      )
    })
    try {
      return (await Promise.race([this.#send(sql, parameters), silence])) as PostgresQueryResult<R>
    } catch (error) {
      this.#onFailure?.(error)
      throw error
    } finally {
      systemClock.clearTimeout(timer)
    }
  }

  /** Returns the connection to the pool, or closes it if it has timed out or its rollback has failed. */
  release(hasFailedRollback?: boolean): void {
    this.#client.release(this.#failure ?? hasFailedRollback)
  }

  async #send(text: string, parameters: readonly unknown[]): Promise<unknown> {
    const [first] = parameters
    if (first instanceof CopyInput) return first.send(this.#client, text)
    // A pooler may run the next transaction in a session that has not prepared the statement.
    const named = this.#settings.isPooled ? undefined : namedStatementOf(text)
    if (named !== undefined) await expirePlans(this.#client)
    return this.#client.query(named ?? text, [...parameters])
  }
}
