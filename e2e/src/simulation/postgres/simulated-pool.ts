import { EventEmitter } from 'node:events'
import { delay } from '@sluice/foundation'
import type { BlockingSession } from './blocking-session.js'
import type { Rows } from './server-thread.js'

const LATENCY_MS = 1

interface Connection extends EventEmitter {
  query(sql: string, values?: readonly unknown[]): Promise<{ rows: Rows }>
  release(): void
}

/** A node-postgres pool of one connection, for one simulated process. After killing that process, send `ROLLBACK`. */
export class SimulatedPool {
  readonly totalCount = 1
  readonly options = { max: 1 }
  readonly #session: BlockingSession
  readonly #afterStatement: (sql: string) => void
  #released = Promise.resolve()

  /** @param afterStatement runs when the database has executed a statement, before the client has the response */
  constructor(session: BlockingSession, afterStatement: (sql: string) => void) {
    this.#session = session
    this.#afterStatement = afterStatement
  }

  async connect(): Promise<Connection> {
    const previous = this.#released
    let release!: () => void
    this.#released = new Promise((resolve) => (release = resolve))
    await previous
    const query: Connection['query'] = async (sql, values) => {
      await delay(LATENCY_MS)
      const rows = this.#session.query(sql, values)
      this.#afterStatement(sql)
      await delay(LATENCY_MS)
      return { rows }
    }
    return Object.assign(new EventEmitter(), { query, release })
  }

  async query(sql: string): Promise<{ rows: Rows }> {
    const connection = await this.connect()
    return connection.query(sql).finally(() => connection.release())
  }
}
