/** The contract that the outbox and the inbox keep with every supported driver. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { DATABASE_SCHEMA, Sluice, type SluiceError, type WorkOptions } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type * as DrizzlePg from 'drizzle-orm/node-postgres'
import type * as DrizzleCore from 'drizzle-orm/pg-core'
import type * as DrizzleProxy from 'drizzle-orm/pg-proxy'
import type { Knex } from 'knex'
import { type Dialect, Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import type { Sql, TransactionSql } from 'postgres'
import { installDrivers } from '../../src/harness/drivers/packages.js'
import {
  DRIVER_NAMES,
  type DriverName,
  openDriver,
  type OpenDriver,
  packageOf,
  type PrismaClient,
} from '../../src/harness/drivers/setups.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { type Effect, featuresOf } from './driver-features.js'

const WAIT_MS = 60_000
const NOT_IN_TRANSACTION = { code: 'NOT_IN_TRANSACTION' }

let cluster: LocalCluster
let databaseUrl: string
let observer: pg.Client
let sluice: Sluice
let closers: Closers
let errors: SluiceError[]
let driver: OpenDriver
let topic: string
let testCount = 0

beforeAll(async () => {
  await installDrivers()
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  await cluster.retryImmediately()
  await inDatabase(cluster.postgresUrl, async (client) => {
    await client.query("CREATE ROLE app LOGIN PASSWORD 'app'")
    await client.query('CREATE DATABASE app OWNER app')
  })
  databaseUrl = `postgres://app:app@${new URL(cluster.postgresUrl).host}/app`
  observer = new pg.Client(databaseUrl)
  await observer.connect()
  await observer.query(`${DATABASE_SCHEMA} CREATE TABLE effects (topic text, value text, id serial)`)
}, 900_000)
afterAll(async () => {
  await observer.end()
  await cluster.destroy()
})
beforeEach(() => {
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers = new Closers()
  errors = []
  topic = `topic-${++testCount}`
})
afterEach(async () => {
  await sluice.close()
  await closers.closeAll()
})

function open(name: DriverName, poolSize: number, url = databaseUrl): OpenDriver {
  const opened = openDriver(name, url, poolSize)
  closers.add(name, () => opened.close())
  return opened
}

const onError = (error: unknown) => {
  // A pool of one connection causes this report whenever the machine stalls.
  if ((error as SluiceError).code !== 'POOL_EXHAUSTED') errors.push(error as SluiceError)
}
const effect = (value: string): Effect => ({ topic, value })
const insert = (transaction: object, value: string) =>
  driver.run(transaction, `INSERT INTO effects VALUES ('${topic}', '${value}')`)
const effects = async () =>
  (await observer.query<Effect>('SELECT value FROM effects WHERE topic = $1 ORDER BY id', [topic])).rows.map(
    ({ value }) => value,
  )
const fail = () => Promise.reject(new Error('The handler fails.'))
const swallow = (statement: Promise<unknown>) => statement.catch(() => undefined)
/** Drizzle wraps the errors of its driver. */
const codes = () => errors.map((error) => ((error.cause ?? error) as SluiceError).code)

type Attempt = (transaction: never) => unknown

/**
 * Handles one message with one function per attempt, and repeats the last one if needed. Each attempt first inserts the
 * number of its function. Returns all committed values.
 */
async function attempt(
  attempts: readonly Attempt[],
  options: WorkOptions & { database?: object } = {},
): Promise<string[]> {
  await sluice.publish(topic, 'once')
  let count = 0
  const stop = new AbortController()
  const worker = sluice.work(
    topic,
    {
      group: topic,
      database: driver.pool,
      maxDeliveries: 1000,
      retryDelayMs: 0,
      onError,
      signal: stop.signal,
      ...options,
    },
    async (_message, transaction: never) => {
      await insert(transaction, String(Math.min(count + 1, attempts.length)))
      await attempts[Math.min(count++, attempts.length - 1)]!(transaction)
    },
  )
  await Promise.race([worker, eventually(async () => expect(await effects()).not.toEqual([]), WAIT_MS)])
  stop.abort()
  await worker
  return effects()
}

const succeed: Attempt = () => undefined

test('publishes up to the size limit through a Kysely dialect that takes only single statements', async () => {
  const client = {
    query: (text: string) => observer.query({ text, queryMode: 'extended' } as pg.QueryConfig),
    release: () => undefined,
  }
  const pool = { connect: () => Promise.resolve(client) } as never
  const settings = await observer.query<{ message_bytes_max: number }>('TABLE sluice.settings')
  const value = 'x'.repeat(settings.rows[0]!.message_bytes_max - 5)
  await new Kysely({ dialect: new PostgresDialect({ pool }) }).transaction().execute(async (transaction) => {
    const options = { key: Buffer.of(0, 255), headers: { a: 'é' }, transaction }
    await sluice.publish(topic, value, options)
    await expect(sluice.publish(topic, `${value}x`, options)).rejects.toMatchObject({
      code: 'INVALID_MESSAGE',
    })
  })
  expect((await observer.query('DELETE FROM sluice.outbox WHERE topic = $1', [topic])).rowCount).toBe(1)
})

describe.each(DRIVER_NAMES)('%s', (name) => {
  const { build, nest, openCursor } = featuresOf(name)

  // With one connection, whatever escapes an attempt ends up in the transaction of the next one.
  beforeEach(() => {
    driver = open(name, 1)
  })

  test('publishes only what an open transaction commits', async () => {
    const options = { key: Buffer.of(0, 255), headers: { json: '{"a":1}', quotes: `'?$1\\` } }
    const publish = (transaction: object, text: string) =>
      sluice.publish(topic, text, { ...options, transaction })
    await expect(publish(driver.pool, 'pool')).rejects.toMatchObject(NOT_IN_TRANSACTION)
    let ended!: object
    await swallow(
      driver.transaction((transaction) => publish((ended = transaction), 'rolled back').then(fail)),
    )
    await expect(publish(ended, 'late')).rejects.toMatchObject(NOT_IN_TRANSACTION)
    expect(() => sluice.outbox(ended)).toThrow('must be a connection pool')
    await driver.transaction((transaction) => publish(transaction, 'committed'))
    await sluice.outbox(driver.pool, { onError }).start()
    await eventually(
      async () => expect((await observer.query('TABLE sluice.outbox')).rows).toEqual([]),
      WAIT_MS,
    )
    const messages = []
    for await (const message of sluice.subscribe(topic, { follow: false })) messages.push(message)
    expect([messages, errors]).toMatchObject([[{ text: 'committed', ...options }], []])
    const database = open(name, 1, cluster.postgresUrl).pool
    await expect(sluice.work(topic, { database }, fail)).rejects.toMatchObject({ code: 'SCHEMA_MISSING' })
  })

  test('commits a publish that is not awaited, ahead of the next statement', async () => {
    let published: Promise<unknown> | undefined
    await driver.transaction((transaction) => {
      published = sluice.publish(topic, 'early', { transaction })
      return driver.run(
        transaction,
        `WITH taken AS (DELETE FROM sluice.outbox WHERE topic = '${topic}' RETURNING topic)
        INSERT INTO effects SELECT topic, 'seen' FROM taken`,
      )
    })
    await published
    expect(await effects()).toEqual(['seen'])
  })

  const faults: [string, string, number][] = [
    ['size', 'SELECT 1', 1_100_000],
    ['missing schema', 'ALTER SCHEMA sluice RENAME TO hidden', 1],
    ['permission', 'REVOKE INSERT ON sluice.outbox FROM app', 1],
    ['timeout', 'BEGIN; LOCK sluice.outbox', 1],
  ]
  test.each(faults)(
    'commits or fails loudly after a caught publish error: %s',
    async (fault, cause, size) => {
      await observer.query(cause)
      closers.add('the fault', async () => {
        await observer.query('ROLLBACK')
        if (fault === 'missing schema') await observer.query('ALTER SCHEMA hidden RENAME TO sluice')
        await observer.query('GRANT INSERT ON sluice.outbox TO app')
      })
      let failures = 0
      const inserted = ['order']
      const [{ status }] = await Promise.allSettled([
        driver.transaction(async (transaction) => {
          await insert(transaction, 'order')
          await driver.run(transaction, 'SET LOCAL lock_timeout = 1')
          const publish = () => sluice.publish(topic, 'x'.repeat(size), { transaction })
          const insertMore = () => swallow(insert(transaction, 'more').then(() => inserted.push('more')))
          await Promise.all([
            publish().catch(() => failures++),
            publish().catch(() => failures++),
            insertMore(),
          ])
          await swallow(Promise.all([publish(), publish()]))
        }),
      ])
      expect([failures, await effects()]).toEqual([2, status === 'fulfilled' ? inserted : []])
    },
  )

  test('rejects every kind of query once its handler has thrown or returned', async () => {
    let late: (() => PromiseLike<unknown>)[] = []
    const statuses = new Set<string>()
    const runAndKeep = async (transaction: never) => {
      for (const execute of build(transaction, effect('built'))) await execute()
      late = [
        ...build(transaction, effect('late')),
        () => insert(transaction, 'late'),
        () => sluice.publish(topic, 'late', { transaction }),
      ]
    }
    const runLate = async () => {
      for (const { status } of await Promise.allSettled(late.map(async (execute) => execute())))
        statuses.add(status)
    }
    await attempt([
      async (transaction) => {
        await runAndKeep(transaction)
        await Promise.all([insert(transaction, 'running'), insert(transaction, 'queued'), fail()])
      },
      (transaction) => runLate().then(() => runAndKeep(transaction)),
    ])
    await runLate()
    expect([await effects(), [...statuses], errors.length]).toEqual([['2', 'built'], ['rejected'], 1])
  })

  test('rejects the statements of a handler that has timed out', async () => {
    let stale!: object
    const hang: Attempt = (transaction) => {
      stale = transaction
      return new Promise(() => undefined)
    }
    expect(await attempt([hang, () => swallow(insert(stale, 'late'))], { handlerTimeoutMs: 200 })).toEqual([
      '2',
    ])
    expect(codes()).toContain('HANDLER_TIMEOUT')
  })

  test('retries a handler that ends its transaction, swallows an error or leaves statements behind', async () => {
    const ending = ['COMMIT', 'ROLLBACK', 'SELECT 1; /**/ END'].map((sql): Attempt => async (transaction) => {
      await swallow(driver.run(transaction, sql))
      await swallow(insert(transaction, 'outside'))
    })
    const divide = (transaction: object) => swallow(driver.run(transaction, 'SELECT 1 / 0'))
    const values = await attempt([
      ...ending,
      (transaction) => void swallow(insert(transaction, 'half').then(() => divide(transaction))),
      divide,
      (transaction) => void divide(transaction),
      (transaction) => void insert(transaction, 'not awaited'),
    ])
    expect([values, codes().slice(0, 4)]).toEqual([['7', 'not awaited'], Array(4).fill('NOT_IN_TRANSACTION')])
  })

  test('writes nothing after its connection was killed, although the pool reconnects', async () => {
    driver = open(name, 2)
    const killIdle: Attempt = async (transaction) => {
      const [backend] = await driver.run(transaction, 'SELECT pg_backend_pid() AS pid')
      await observer.query('SELECT pg_terminate_backend($1, $2)', [backend!['pid'], WAIT_MS])
      await Promise.all([1, 2].map(() => swallow(driver.run(driver.pool, 'SELECT 1'))))
      await swallow(insert(transaction, 'reconnected'))
    }
    const killBusy: Attempt = (transaction) =>
      driver.run(transaction, 'SELECT pg_terminate_backend(pg_backend_pid())')
    expect(await attempt([killIdle, killBusy, succeed])).toEqual(['3'])
  })

  test('runs handlers concurrently that also query a pool smaller than the concurrency', async () => {
    driver = open(name, 3)
    await sluice.publishAll(
      topic,
      Array.from({ length: 6 }, (_, value) => ({ value })),
    )
    const overlap = Promise.withResolvers<undefined>()
    let count = 0
    for (const group of [`${topic}-a`, `${topic}-b`])
      void sluice.work(
        topic,
        { group, database: driver.pool, concurrency: 6, onError },
        async (_message, transaction) => {
          if (++count === 2) overlap.resolve(undefined)
          await overlap.promise
          await driver.run(driver.pool, 'SELECT 1')
          await insert(transaction, 'applied')
        },
      )
    await eventually(async () => expect(await effects()).toHaveLength(12), WAIT_MS)
    expect(count).toBe(12)
  })

  if (nest !== undefined)
    test('supports nested transactions, and contains one that outlives its handler', async () => {
      const [entered, resumed, finished] = [
        Promise.withResolvers<undefined>(),
        Promise.withResolvers<undefined>(),
        Promise.withResolvers<undefined>(),
      ]
      const outlive = async (nested: object) => {
        entered.resolve(undefined)
        await resumed.promise
        await insert(nested, 'late').finally(() => finished.resolve(undefined))
      }
      const values = await attempt([
        (transaction) => Promise.all([nest(transaction, outlive), entered.promise.then(fail)]),
        async (transaction) => {
          await nest(transaction, async (nested) => {
            await insert(nested, 'kept')
            resumed.resolve(undefined)
            await finished.promise
          })
          await swallow(nest(transaction, (nested) => insert(nested, 'undone').then(fail)))
        },
      ])
      expect([values, errors.length]).toEqual([['2', 'kept'], 1])
    })

  if (openCursor !== undefined)
    test('closes a cursor that the handler leaves open', async () => {
      const leave = (transaction: never) => openCursor(transaction, name)
      const values = await attempt([(transaction) => leave(transaction).then(fail), leave])
      expect([values, errors.length]).toEqual([['2'], 1])
    })
})

describe('the inbox', () => {
  const UNSAFE = { code: 'UNSAFE_DATABASE' }
  const start = async (database: object) => sluice.work(topic, { database }, fail)
  const drizzleOf = (name: DriverName) =>
    (packageOf(name, 'drizzle-orm/node-postgres') as typeof DrizzlePg).drizzle

  /** Returns Kysely on a pool that always hands out `target`. */
  function kyselyOn(target: pg.Client | pg.Pool): object {
    const client = { query: (sql: string) => target.query(sql), release: () => undefined }
    return new Kysely({ dialect: new PostgresDialect({ pool: { connect: () => client } as never }) })
  }

  test('rejects a single connection, also behind a library that takes it for a pool', async () => {
    await expect(start(drizzleOf('pg-8')(observer))).rejects.toThrow('must be a connection pool')
    await expect(start(kyselyOn(observer))).rejects.toMatchObject(UNSAFE)
    const knex = open('knex-3', 2).pool as Knex
    Object.assign(knex.client as object, {
      acquireConnection: () => Promise.resolve(observer),
      releaseConnection: () => undefined,
    })
    await expect(start(knex)).rejects.toMatchObject(UNSAFE)
  })

  test('rejects back ends whose transactions it cannot guard', async () => {
    const stateless = new pg.Pool({ connectionString: databaseUrl, maxUses: 1 })
    closers.add('pool', () => stateless.end())
    await expect(start(kyselyOn(stateless))).rejects.toMatchObject(UNSAFE)
    const { drizzle } = packageOf('pg-8', 'drizzle-orm/pg-proxy') as typeof DrizzleProxy
    await expect(start(drizzle((sql) => observer.query(sql)))).rejects.toMatchObject(UNSAFE)
    const { PostgresJSDialect } = packageOf('postgres-3', 'kysely-postgres-js') as {
      PostgresJSDialect: new (config: object) => Dialect
    }
    const dialect = new PostgresJSDialect({ postgres: open('postgres-3', 2).pool })
    await expect(start(new Kysely({ dialect }))).rejects.toMatchObject(UNSAFE)
    const outdated = (packageOf('postgres-3', 'postgres-3.3') as (url: string) => Sql)(databaseUrl)
    closers.add('pool', () => outdated.end())
    await expect(start(outdated)).rejects.toMatchObject(UNSAFE)
  })

  test("uses Drizzle's primary, also on a pool from another copy of node-postgres", async () => {
    const name = 'drizzle-0.44-pg-8'
    driver = open(name, 1, cluster.postgresUrl)
    const { withReplicas } = packageOf(name, 'drizzle-orm/pg-core') as typeof DrizzleCore
    const database = withReplicas(drizzleOf(name)(open('pg-8', 2).pool as pg.Pool), [driver.pool as never])
    expect(await attempt([fail, succeed], { database })).toEqual(['2'])
  })

  test.each(['postgres-4', 'postgres-3'] as const)(
    'ends a COPY that a handler of %s abandons',
    async (name) => {
      driver = open(name, 1)
      const read = (sql: TransactionSql) => sql`COPY (SELECT generate_series(1, 100000)) TO STDOUT`.readable()
      const values = await attempt([
        (sql: TransactionSql) => sql`COPY effects FROM STDIN`.writable().then(fail),
        (sql) => read(sql).then(fail),
        read,
      ])
      expect(values).toEqual(['3'])
    },
  )

  test("rejects Knex's commit() and rollback()", async () => {
    driver = open('knex-3', 1)
    const endings = (['commit', 'rollback'] as const).map(
      (method) => (transaction: Knex.Transaction) => transaction[method](),
    )
    expect([await attempt([...endings, succeed]), codes()]).toEqual([
      ['3'],
      Array(2).fill('NOT_IN_TRANSACTION'),
    ])
  })

  test.each(['prisma-7', 'prisma-6'] as const)(
    'keeps the extensions of %s, unless they leave the transaction',
    async (name) => {
      driver = open(name, 3)
      const prisma = driver.pool as PrismaClient
      const create = ({
        args,
        query,
      }: {
        args: { data: Effect }
        query: (args: object) => Promise<unknown>
      }) =>
        args.data.value === 'leaves'
          ? prisma.$transaction([prisma.$queryRawUnsafe('SELECT 1'), query(args)], {
              maxWait: WAIT_MS,
              timeout: WAIT_MS,
            })
          : query({ data: effect('extended') })
      const database = prisma.$extends({ query: { effect: { create } } })
      const attempts = ['leaves', 'stays'].map(
        (value) => (transaction: PrismaClient) => transaction.effect.create({ data: effect(value) }),
      )
      expect([await attempt(attempts, { database }), codes()]).toEqual([['2', 'extended'], [UNSAFE.code]])
    },
  )

  test('reports a handler that waits for the only connection of its pool', async () => {
    driver = open('pg-8', 1)
    const reported = Promise.withResolvers<unknown>()
    const deadlock = () => Promise.race([driver.run(driver.pool, 'SELECT 1'), reported.promise])
    await attempt([deadlock], { onError: (error) => reported.resolve(error) })
    expect(await reported.promise).toMatchObject({ code: 'POOL_EXHAUSTED' })
  })
})
