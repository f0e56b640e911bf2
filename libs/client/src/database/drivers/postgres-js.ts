import { readFile } from 'node:fs/promises'
import { Readable, Writable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { replayOf } from '../caught-error.js'
import { type Driver, failCommit, overlay, unsafeDatabase } from './driver.js'
import { forever, type StatementGuard } from './statement-guard.js'

type Method = (...parts: unknown[]) => unknown

export interface Sql extends Method {
  readonly options?: { readonly max?: number }
  /** The value with which a cursor's callback closes the cursor. */
  readonly CLOSE?: object
  readonly unsafe: (...parts: unknown[]) => Query
  readonly file: (path: string, ...rest: unknown[]) => Query
  readonly notify: Method
  readonly begin?: Method
  readonly savepoint?: Method
  readonly batch?: Method
  readonly prepare?: Method
  readonly rollback?: Method
  readonly cancel?: Method
}

/** A lazy query. It calls its `handler` once it is awaited or executed. */
interface Query extends Promise<unknown> {
  strings: readonly string[]
  readonly args: readonly unknown[]
  /** The queries of a batch. */
  readonly parts?: readonly Query[]
  handler: (query: Query) => void
  cursorFn?: Method
  resolve(result: unknown): void
  reject(error: Error): void
}

export const postgresJs: Driver<Sql> = {
  matches: (handle) => typeof handle.unsafe === 'function',
  isPool: (handle) => handle.savepoint === undefined && handle.begin !== undefined,
  describe: (pool) => ({ identity: pool, size: pool.options?.max }),
  run: (handle, sql) => handle.unsafe(sql),
  // Unlike a reserved connection, `begin` rejects if any of its queries has failed, even within a savepoint.
  runsScripts: (handle) => handle.savepoint === undefined,
  recreateError: async (handle, caught) => {
    const { begin, raise, undo, end } = replayOf(caught)
    const raising = handle.unsafe(`${begin}; ${raise}`)
    // A query that resolves with its error does not make `begin` reject.
    raising.reject = (error) => raising.resolve(error)
    const [raised] = await Promise.all([raising, handle.unsafe(`${undo}; ${end}`)])
    return raised
  },
  abandon: async (handle) => {
    if (handle.savepoint === undefined) await failCommit((sql) => handle.unsafe(sql))
  },
  transact: async (pool, guard, body) => {
    if (pool.CLOSE === undefined) throw unsafeDatabase('its driver only resembles postgres.js')
    if (ignoresLostConnections(pool))
      throw unsafeDatabase(
        'postgres.js before 3.4.2 continues a transaction after it has lost its connection',
      )
    const queries = new TransactionQueries(guard, pool.CLOSE)
    try {
      await pool.begin!(async (sql: Sql) => {
        try {
          await body(queries.guardScope(sql), (text) => queries.watch(sql.unsafe(text)))
        } catch (error) {
          // A socket emits its error before it closes, and only the latter rejects `begin`.
          await delay(0)
          await delay(0)
          throw error
        } finally {
          // Version 3 would send the ROLLBACK to the closed socket and crash, or reconnect and end another transaction.
          if (guard.isReleased) await forever()
        }
      })
    } catch (error) {
      guard.release(error)
      queries.rejectAll(error)
      throw error
    }
  },
}

/** postgres.js does not expose its version. These two property names of version 3 survive minification. */
function ignoresLostConnections(pool: Sql): boolean {
  const source = String(pool.begin)
  return source.includes('onexecute') && !source.includes('onclose')
}

class TransactionQueries {
  readonly #guard: StatementGuard
  readonly #closeCursor: object
  readonly #unsettled = new Set<Query>()

  constructor(guard: StatementGuard, closeCursor: object) {
    this.#guard = guard
    this.#closeCursor = closeCursor
  }

  guardScope(sql: Sql, rollback = 'ROLLBACK'): Sql {
    const admitting =
      (method: Method, statement?: string): Method =>
      (...parts) => {
        this.#guard.admit(statement)
        return method(...parts)
      }
    const { batch, begin, cancel, prepare, savepoint } = sql
    const tag = new Proxy(sql, { apply: (_sql, _this, parts: unknown[]) => this.#guardQuery(sql(...parts)) })
    return overlay(tag, {
      unsafe: (...parts) => this.#guardQuery(sql.unsafe(...parts)),
      file: (path, ...rest) => this.#guardFile(sql, path, rest),
      // Version 3 notifies through the pool.
      notify: async (channel, payload) => await tag`SELECT pg_notify(${channel}, ${String(payload)})`,
      ...(batch && { batch: (queries) => this.#guardQuery(batch(queries)) }),
      ...(savepoint && { savepoint: (...parts) => this.#nest(savepoint, parts) }),
      ...(begin && { begin: (...parts) => this.#nest(begin, parts) }),
      ...(cancel && { cancel: admitting(cancel) }),
      ...(prepare && { prepare: admitting(prepare, 'PREPARE TRANSACTION') }),
      ...(sql.rollback && { rollback: admitting(sql.rollback, rollback) }),
    })
  }

  /** Executes a query, and keeps it for `rejectAll`. */
  watch(query: Query): Promise<unknown> {
    this.#unsettled.add(query)
    return query.finally(() => this.#unsettled.delete(query))
  }

  /** Rejects the queries that version 3 forgets when their connection is lost. */
  rejectAll(error: unknown): void {
    for (const query of this.#unsettled) query.reject(error as Error)
  }

  #nest(begin: Method, parts: readonly unknown[]): Promise<unknown> {
    const isTemplate = Array.isArray(parts[0])
    const body = isTemplate ? (sql: Sql) => sql(...parts) : (parts.at(-1) as Method)
    return this.#guard.nest<Sql>(
      (scope) => begin(...(isTemplate ? [] : parts.slice(0, -1)), scope) as Promise<unknown>,
      (sql) => {
        const result = body(this.guardScope(sql, 'ROLLBACK TO SAVEPOINT'))
        return Array.isArray(result) ? Promise.all(result) : result
      },
    )
  }

  /** Reads the file before the guard admits the query, because postgres.js would read it afterwards. */
  #guardFile(sql: Sql, path: string, rest: readonly unknown[]): Query {
    const file = sql.file(path, ...rest)
    const { handler } = this.#guardQuery(sql.unsafe(''))
    const read = (): void => {
      this.#guard.track(readFile(path, 'utf8')).then(
        (text) => {
          file.strings = [text.trimStart()]
          handler(file)
        },
        (error: unknown) => file.reject(error as Error),
      )
    }
    file.handler = Object.assign(read, handler)
    return file
  }

  #guardQuery<Value>(value: Value): Value {
    if (!isQuery(value)) return value
    const send = value.handler
    const sendGuarded = (query: Query): void => {
      try {
        this.#guard.admit(textOf(query))
      } catch (error) {
        query.reject(error as Error)
        return
      }
      const settled = this.watch(query).then(
        (result) => this.#guardCopy(result),
        () => undefined,
      )
      // The promise of a cursor may never settle. Later statements wait for it in the driver's queue.
      if (query.cursorFn === undefined) void this.#guard.track(settled)
      else this.#guardCursor(query, query.cursorFn)
      send(query)
    }
    value.handler = Object.assign(sendGuarded, send)
    return value
  }

  /** Ends a COPY when the handler ends. During one, version 3 rejects the ROLLBACK and leaves the transaction open. */
  #guardCopy(result: unknown): void {
    if (result instanceof Writable)
      this.#guard.onClose(() => {
        if (result.writableEnded) void this.#guard.track(finished(result, { readable: false }))
        else result.destroy()
      })
    else if (result instanceof Readable)
      this.#guard.onClose(() => {
        const drained = finished(result.removeAllListeners('readable').unpipe().resume())
        // Version 3 leaves its socket paused if the last rows have filled the stream's buffer.
        void this.#guard.track(drained.finally(() => result._read(0)))
      })
  }

  /** Closes a cursor that waits for its consumer when the handler ends. An iterator replaces the callback at every step. */
  #guardCursor(query: Query, first: Method): void {
    let consume = first
    const consumeGuarded: Method = (rows) =>
      new Promise((resolve, reject) => {
        const forget = this.#guard.onClose(() => resolve(this.#closeCursor))
        Promise.resolve(consume(rows)).finally(forget).then(resolve, reject)
      })
    void Object.defineProperty(query, 'cursorFn', {
      get: () => consumeGuarded,
      set: (next: Method) => {
        consume = next
      },
    })
  }
}

function isQuery(value: unknown): value is Query {
  const query = value as Partial<Query> | null | undefined
  return typeof query?.handler === 'function' && Array.isArray(query.strings)
}

/** Returns the SQL of a query and of its fragments, with a placeholder for each value. */
function textOf(value: unknown): string {
  if (Array.isArray(value) && isQuery(value[0])) return value.map(textOf).join(' ')
  if (!isQuery(value)) return '?'
  if (value.parts !== undefined) return value.parts.map(textOf).join('\n;')
  return value.strings.map((text, at) => (at === 0 ? text : textOf(value.args[at - 1]) + text)).join('')
}
