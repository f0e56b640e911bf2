import { type CaughtError, replayOf } from '../caught-error.js'
import { type Driver, failCommit, unsafeDatabase } from './driver.js'
import type { StatementGuard } from './statement-guard.js'

interface Kysely {
  readonly selectFrom: unknown
  readonly isTransaction: boolean
  readonly introspection: object
  executeQuery(query: Query): Promise<unknown>
  getExecutor(): Executor
  transaction(): { execute(body: (transaction: Kysely) => Promise<void>): Promise<unknown> }
}

interface ConnectionProvider {
  provideConnection(consume: (connection: Connection) => Promise<unknown>): Promise<unknown>
}

interface Executor extends ConnectionProvider {
  readonly adapter: object
  withConnectionProvider(provider: ConnectionProvider): Executor
}

interface Connection {
  executeQuery(query: Query, ...rest: unknown[]): Promise<{ readonly rows: readonly object[] }>
  streamQuery(query: Query, ...rest: unknown[]): AsyncIterableIterator<unknown>
}

interface Query {
  readonly sql: string
  readonly parameters: readonly unknown[]
  readonly query: object
  readonly queryId: object
}

type Constructor = new (argument: object) => object

/** Kysely is guarded at its connection, because compiled queries and `withoutPlugins()` bypass a plugin. */
export const kysely: Driver<Kysely> = {
  matches: (handle) => handle.selectFrom !== undefined && typeof handle.executeQuery === 'function',
  isPool: (handle) => !handle.isTransaction,
  describe: (pool) => ({ identity: pool.getExecutor().adapter }),
  run: (handle, sql) => handle.executeQuery(compiled(sql)),
  // Kysely hides its dialect's client, and some clients, such as PGlite, take only single statements.
  runsScripts: () => false,
  recreateError: (transaction, caught) =>
    transaction.getExecutor().provideConnection((connection) => raiseAgain(connection, caught)),
  // Only recent versions notice that a commit has rolled back. Holding the connection keeps other statements out.
  abandon: (transaction) =>
    transaction
      .getExecutor()
      .provideConnection((connection) => failCommit((sql) => connection.executeQuery(compiled(sql)))),
  transact: (pool, guard, body) =>
    pool.transaction().execute(async (transaction) => {
      const executor = transaction.getExecutor()
      await executor.provideConnection(checkDialect)
      const guarded = new (transaction.constructor as Constructor)({
        config: {},
        driver: {},
        dialect: {
          createIntrospector: (db: object) => new (transaction.introspection.constructor as Constructor)(db),
        },
        executor: pool.getExecutor().withConnectionProvider(guardProvider(executor, guard)),
      })
      await body(guarded, (sql) => transaction.executeQuery(compiled(sql)))
    }),
}

/** Holding the connection keeps the application's statements out of the savepoint. */
async function raiseAgain(connection: Connection, caught: CaughtError): Promise<unknown> {
  const run = (sql: string): Promise<unknown> => connection.executeQuery(compiled(sql))
  const { begin, raise, undo, end } = replayOf(caught)
  await run(begin)
  const [raised] = await Promise.all([run(raise).catch((error: unknown) => error), run(undo)])
  await run(end)
  return raised
}

/** postgres.js 3 reconnects a reserved connection and shares it with other queries, which this dialect hides. */
function checkDialect(connection: Connection): Promise<void> {
  return connection.constructor.name.includes('PostgresJS')
    ? Promise.reject(
        unsafeDatabase('the dialect kysely-postgres-js can continue a transaction on another connection'),
      )
    : Promise.resolve()
}

function guardProvider(provider: ConnectionProvider, guard: StatementGuard): ConnectionProvider {
  return {
    provideConnection: async (consume) => {
      guard.admit()
      return guard.track(
        provider.provideConnection(
          (connection) =>
            new Promise((resolve, reject) => {
              consume(guardConnection(connection, guard, resolve)).then(resolve, reject)
            }),
        ),
      )
    },
  }
}

/** @param release frees the connection from a stream that the handler has abandoned */
function guardConnection(
  connection: Connection,
  guard: StatementGuard,
  release: (result: unknown) => void,
): Connection {
  const guards: Connection = {
    async executeQuery(query, ...rest) {
      guard.inspect(query.sql)
      return connection.executeQuery(query, ...rest)
    },
    async *streamQuery(query, ...rest) {
      guard.admit(query.sql)
      const stream = connection.streamQuery(query, ...rest)
      const forget = guard.onClose(() => void Promise.resolve(stream.return?.()).then(release, release))
      try {
        yield* stream
      } finally {
        forget()
      }
    },
  }
  return new Proxy(connection, {
    get: (_connection, name) => {
      const member: unknown = Reflect.get(Object.hasOwn(guards, name) ? guards : connection, name)
      // The methods of a connection use its private fields.
      return typeof member === 'function' ? (member.bind(connection) as unknown) : member
    },
  })
}

function compiled(sql: string): Query {
  return {
    sql,
    parameters: [],
    query: { kind: 'RawNode', sqlFragments: [sql], parameters: [] },
    queryId: { queryId: 'sluice' },
  }
}
