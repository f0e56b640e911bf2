/** A transaction survives a caught error of the outbox, with every driver and schema. It needs no cluster. */
import { rmSync } from 'node:fs'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import type * as Client from '@sluice/client'
import { DATABASE_SCHEMA, Sluice, SluiceError } from '@sluice/client'
import { Closers, nextTurn } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import { Kysely, PostgresDialect, sql } from 'kysely'
import pg from 'pg'
import { installDrivers } from '../../src/harness/drivers/packages.js'
import {
  DRIVER_NAMES,
  openDriver,
  type OpenDriver,
  type PrismaClient,
} from '../../src/harness/drivers/setups.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'

const SCHEMAS = ['current', '0.7.0'] as const
/** No request is sent to it. */
const CLUSTER_URL = 'http://127.0.0.1:1'
const DAY_MS = 86_400_000
/** The topic `blocked` waits for a lock that the observer holds. */
const FIXTURES = `CREATE TABLE effects (topic text, value text, id serial);
  SELECT pg_advisory_lock(7);
  CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(7); RETURN NEW; END';
  CREATE TRIGGER block BEFORE INSERT ON sluice.outbox FOR EACH ROW WHEN (NEW.topic = 'blocked') EXECUTE FUNCTION block()`

const sluice = new Sluice(CLUSTER_URL)
const databases = new Map<string, { readonly url: string; readonly observer: pg.Client }>()
const fileClosers = new Closers()
let closers: Closers
let driver: OpenDriver
let observer: pg.Client

const releasedClient = async (version: '0.7.0') =>
  (await import(path.join(releasedBuild(version).root, 'libs/client/dist/index.js'))) as typeof Client

beforeAll(async () => {
  await installDrivers()
  const folder = makeTemporaryFolder('outbox')
  fileClosers.add('folder', () => rmSync(folder, { recursive: true, force: true }))
  const server = await startPostgres({ dataDirectory: path.join(folder, 'data'), durable: false })
  fileClosers.add('server', () => server.stop())
  for (const [index, schema] of SCHEMAS.entries()) {
    const url = await server.createDatabase(`app${index}`)
    const client = new pg.Client(url)
    await client.connect()
    fileClosers.add('observer', () => client.end())
    await client.query(
      schema === 'current' ? DATABASE_SCHEMA : (await releasedClient(schema)).DATABASE_SCHEMA,
    )
    await client.query(FIXTURES)
    databases.set(schema, { url, observer: client })
  }
}, 900_000)
afterAll(async () => {
  await sluice.close()
  await fileClosers.closeAll()
})
beforeEach(() => {
  closers = new Closers()
})
afterEach(() => closers.closeAll())

async function use(schema: (typeof SCHEMAS)[number]): Promise<string> {
  const database = databases.get(schema)!
  observer = database.observer
  await observer.query('DELETE FROM effects; DELETE FROM sluice.outbox')
  return database.url
}

const ORDER = "INSERT INTO effects VALUES ('orders', 'order')"
const column = async (query: string) =>
  (await observer.query<unknown[]>({ text: query, rowMode: 'array' })).rows.flat()
const orders = () => column('SELECT value FROM effects')
const published = () => column("SELECT convert_from(value, 'UTF8') FROM sluice.outbox ORDER BY id")

const undone = (length: number, options = {}) =>
  Array.from({ length }, () => ({ value: 'undone', ...options }))

/** Returns the code of the call's error. Drizzle wraps the errors of its driver. */
async function codeOf(call: () => Promise<unknown>): Promise<unknown> {
  try {
    await call()
    return 'succeeded'
  } catch (error) {
    const { code, cause } = error as { readonly code?: string; readonly cause?: { readonly code?: string } }
    return code ?? cause?.code
  }
}

/** Returns what a publish says about its message. Any other error than NOT_IN_TRANSACTION is returned as its text. */
function outcomeOf(publishing: Promise<unknown>): Promise<string> {
  return publishing.then(
    () => 'yes',
    (error: unknown) =>
      error instanceof SluiceError && error.code === 'NOT_IN_TRANSACTION' ? error.outcome : String(error),
  )
}

/** Returns the classes of an error and of its cause. */
const classesOf = (error: unknown) => [error, (error as Error).cause].map((one) => one?.constructor)

const INVALID: readonly object[] = [
  { dedupKey: '' },
  { dedupKey: '\0' },
  { dedupKey: 'a', dedupUntil: 'finished', dedupGroup: 'a b' },
  { scheduleId: 'order\n7', delayMs: 1000 },
  { headers: { 'sluice.a': '' } },
  { headers: Object.fromEntries(Array.from({ length: 101 }, (_, n) => [n, ''])) },
  { delayMs: 1e300 },
  { deliverAt: 1e300 },
  { expiresInMs: 1e300 },
  { expiresAt: 1e300 },
]

describe.each(DRIVER_NAMES)('%s', (name) => {
  async function open(schema: (typeof SCHEMAS)[number]): Promise<void> {
    driver = openDriver(name, await use(schema), 1)
    closers.add(name, () => driver.close())
  }

  test.each(['current', '0.7.0'] as const)(
    'a publish after a raw COMMIT writes nothing, with the schema %s',
    async (schema) => {
      await open(schema)
      const codes: unknown[] = []
      // The first publish of a pool or transaction uses other statements than later ones.
      for (const earlier of [[], [{ value: 'kept' }]])
        await driver.transaction(async (transaction) => {
          if (earlier.length > 0) await sluice.publishAll('t', earlier, { transaction })
          await driver.run(transaction, 'COMMIT')
          codes.push(await codeOf(() => sluice.publish('t', 'outside', { transaction })))
        })
      expect([codes, await published()]).toEqual([['NOT_IN_TRANSACTION', 'NOT_IN_TRANSACTION'], ['kept']])
    },
  )

  test.each(['current', '0.7.0'] as const)(
    'a publish that the commit interrupts reports no wrong outcome, with the schema %s',
    async (schema) => {
      await open(schema)
      const outcomes: string[] = []
      // The commit follows the publish's start by ever more turns of the event loop.
      for (let turns = 0; outcomes.at(-1) !== 'yes'; turns = 2 * turns + 1) {
        let publishing: Promise<string> | undefined
        await driver.transaction(async (transaction) => {
          publishing = outcomeOf(sluice.publish('t', String(outcomes.length), { transaction }))
          for (let turn = 0; turn < turns; turn++) await nextTurn()
        })
        outcomes.push(await publishing!)
      }
      const stored = await published()
      const isWrong = (outcome: string, index: number): boolean =>
        outcome !== 'unknown' && outcome !== (stored.includes(String(index)) ? 'yes' : 'no')
      expect(outcomes.filter(isWrong)).toEqual([])
    },
  )

  test.each(SCHEMAS)('commits its other work after each caught error, with the schema %s', async (schema) => {
    await open(schema)
    const codes: Record<string, unknown> = {}
    await driver.transaction(async (transaction) => {
      const publish = (topic: string, value: string | null, options?: object) => () =>
        sluice.publish(topic, value, { ...options, transaction })
      const under = async (cause: string, remedy: string, call: () => Promise<unknown>) => {
        await driver.run(transaction, cause)
        const code = await codeOf(call)
        await driver.run(transaction, remedy)
        return code
      }
      const locked = (call: () => Promise<unknown>) =>
        under('SET lock_timeout = 1', 'RESET lock_timeout', call)
      await driver.run(transaction, ORDER)
      codes['first'] = await codeOf(publish('t', 'x'.repeat(1_100_000)))
      await publish('t', 'before')()
      codes['far'] = await codeOf(publish('t', '', { deliverAt: Date.now() + 730 * DAY_MS }))
      const messages = [{ value: 'undone' }, { value: 'x'.repeat(1_100_000) }]
      codes['batch'] = await codeOf(() => sluice.publishAll('t', messages, { transaction }))
      codes['lock'] = await locked(publish('blocked', ''))
      codes['tombstone'] = await locked(publish('blocked', null, { key: 'a', tombstone: true }))
      codes['expiry'] = await locked(publish('blocked', '', { expiresInMs: 5 }))
      codes['cancel'] = await locked(() => sluice.cancel('blocked', 'a', { transaction }))
      codes['statement'] = await under(
        'SET statement_timeout = 300',
        'RESET statement_timeout',
        publish('blocked', ''),
      )
      codes['role'] = await under('SET ROLE pg_monitor', 'RESET ROLE', publish('t', ''))
      await publish('t', 'between')()
      codes['schema'] = await under(
        'ALTER SCHEMA sluice RENAME TO hidden',
        'ALTER SCHEMA hidden RENAME TO sluice',
        publish('t', ''),
      )
      await publish('t', 'after')()
    })
    expect(codes).toEqual({
      first: 'INVALID_MESSAGE',
      far: 'INVALID_MESSAGE',
      batch: 'INVALID_MESSAGE',
      lock: '55P03',
      tombstone: '55P03',
      expiry: '55P03',
      cancel: '55P03',
      statement: '57014',
      role: '42501',
      schema: 'SCHEMA_MISSING',
    })
    expect([await orders(), await published()]).toEqual([['order'], ['before', 'between', 'after']])
  })

  test.each(SCHEMAS)(
    'a failed publishAll leaves only the other writes, with the schema %s',
    async (schema) => {
      await open(schema)
      const codes: unknown[] = []
      const endings = [
        () => Promise.reject(Object.assign(new Error('the source has failed'), { code: 'SOURCE' })),
        () => Promise.resolve({ value: '', dedupKey: '' }),
        () => Promise.resolve({ value: 'x'.repeat(1_100_000) }),
      ]
      await driver.transaction(async (transaction) => {
        async function* messages(ending: (typeof endings)[number]) {
          yield* undone(700)
          await driver.run(transaction, ORDER)
          await sluice.publish('t', 'between', { transaction })
          yield* undone(700, { priority: 1, expiresInMs: DAY_MS, dedupKey: 'a' })
          yield await ending()
        }
        await sluice.publishAll(
          't',
          Array.from({ length: 600 }, () => ({ value: 'kept' })),
          { transaction },
        )
        for (const ending of endings)
          codes.push(await codeOf(() => sluice.publishAll('t', messages(ending), { transaction })))
      })
      expect(codes).toEqual(['SOURCE', 'INVALID_MESSAGE', 'INVALID_MESSAGE'])
      expect([await orders(), await published()]).toEqual([
        Array(3).fill('order'),
        [...Array<string>(600).fill('kept'), ...Array<string>(3).fill('between')],
      ])
    },
  )

  test("a failed publishAll keeps another transaction's row between its own", async () => {
    await open('current')
    await observer.query('SELECT pg_advisory_lock(8)')
    await observer.query(`CREATE OR REPLACE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM pg_advisory_xact_lock(8); RETURN NEW; END';
      CREATE OR REPLACE TRIGGER pause BEFORE INSERT ON sluice.outbox FOR EACH ROW WHEN (NEW.key = 'pause') EXECUTE FUNCTION pause()`)
    const messages = [
      ...undone(10),
      ...undone(1, { key: 'pause' }),
      ...undone(600),
      { value: '', dedupKey: '' },
    ]
    let code: unknown
    const committed = driver.transaction(async (transaction) => {
      code = await codeOf(() => sluice.publishAll('t', messages, { transaction }))
    })
    await eventually(async () =>
      expect(await column('SELECT 1 FROM pg_locks WHERE NOT granted')).toEqual([1]),
    )
    await observer.query("SELECT sluice.publish('t', 'other')")
    await observer.query('SELECT pg_advisory_unlock(8)')
    await committed
    expect([code, await published()]).toEqual(['INVALID_MESSAGE', ['other']])
  })

  test('the commit fails if a failed publishAll cannot delete its rows', async () => {
    await open('current')
    let code: unknown
    const committed = driver.transaction(async (transaction) => {
      async function* messages() {
        yield* undone(500)
        await driver.run(transaction, 'SET LOCAL ROLE pg_monitor')
        yield* undone(1)
      }
      code = await codeOf(() => sluice.publishAll('t', messages(), { transaction }))
    })
    expect(await codeOf(() => committed)).not.toBe('succeeded')
    expect([code, await published()]).toEqual(['42501', []])
  })

  test.each(['current', '0.7.0'] as const)(
    "throws the driver's class with the SQLSTATE, and commits concurrent work, with the schema %s",
    async (schema) => {
      await open(schema)
      const own = await driver
        .transaction((transaction) => driver.run(transaction, 'SELECT 1 / 0'))
        .catch((error: unknown) => error)
      let errors: unknown[] = []
      let orderCount = 0
      await driver.transaction(async (transaction) => {
        await driver.run(transaction, 'SET LOCAL lock_timeout = 1')
        const publish = () => sluice.publish('blocked', '', { transaction }).catch((error: unknown) => error)
        errors = [await publish()]
        // These drivers undo a failure only after its response, so a concurrent statement would fail.
        if (/^knex|pg-\d$/.test(name)) return
        const publishing = Promise.all([publish(), publish()]).then((more) => errors.push(...more))
        for (; errors.length === 1; orderCount++) await driver.run(transaction, ORDER)
        await publishing
      })
      for (const error of errors) {
        expect(classesOf(error)).toEqual(classesOf(own))
        const reported = /^drizzle.*pg-8$/.test(name) ? (error as Error).cause : error
        expect(reported).toHaveProperty('code', '55P03')
        expect(((error as Error).cause ?? error) as Error).toHaveProperty(
          'message',
          expect.stringContaining('lock timeout'),
        )
      }
      expect([errors.length > 0, (await orders()).length]).toEqual([true, orderCount])
    },
  )

  test.each(['current', '0.7.0'] as const)(
    'keeps the order of concurrent publishes, with the schema %s',
    async (schema) => {
      await open(schema)
      const values = Array.from({ length: 100 }, (_, n) => String(n))
      const publishAll = (transaction: object) =>
        Promise.all(values.map((value) => sluice.publish('t', value, { transaction })))
      await driver.transaction((transaction) => publishAll(transaction).then(() => publishAll(transaction)))
      expect(await published()).toEqual([...values, ...values])
    },
  )

  test('commits or fails loudly after a timeout during parsing, and its pool still works', async () => {
    await open('current')
    const [{ status }] = await Promise.allSettled([
      driver.transaction((transaction) => timeOutEarly(transaction)),
    ])
    expect(await orders()).toEqual(status === 'fulfilled' ? ['order'] : [])
    await driver.transaction((transaction) => sluice.publish('t', 'next', { transaction }))
    expect(await published()).toEqual(['next'])
  })
})

/** Inserts an order, and catches a timeout that expires before PostgreSQL has parsed the publish. */
async function timeOutEarly(
  transaction: object,
  run = (text: string): Promise<unknown> => driver.run(transaction, text),
): Promise<void> {
  await run(ORDER)
  await run('SET LOCAL statement_timeout = 1')
  await codeOf(() => sluice.publish('t', 'x'.repeat(4_000_000), { transaction }))
}

test('a nested transaction of Prisma cannot hide a timeout during parsing', async () => {
  driver = openDriver('prisma-7', await use('current'), 1)
  closers.add('prisma', () => driver.close())
  const committed = driver.transaction(async (transaction) => {
    await driver.run(transaction, ORDER)
    await codeOf(() =>
      (transaction as PrismaClient).$transaction((nested) => timeOutEarly(nested), {
        maxWait: 60_000,
        timeout: 60_000,
      }),
    )
  })
  await expect(committed).rejects.toMatchObject({ code: 'P2028' })
  expect(await orders()).toEqual([])
})

describe.each(SCHEMAS)('in the extended protocol, with the schema %s', (schema) => {
  let db: Kysely<unknown>
  /** Sends the publisher's statements through a middleware that can delay them. */
  let delayOf: (text: string) => Promise<unknown> | undefined
  let bare: { query(text: string): Promise<unknown> }

  beforeEach(async () => {
    const connection = new pg.Client(await use(schema))
    await connection.connect()
    closers.add('connection', () => connection.end())
    delayOf = () => undefined
    const query = async (text: string) => {
      await delayOf(text)
      return connection.query({ text, queryMode: 'extended' } as pg.QueryConfig)
    }
    bare = { query }
    const pool = { connect: () => Promise.resolve({ query, release: () => undefined }) }
    db = new Kysely({ dialect: new PostgresDialect({ pool: pool as never }) })
  })

  test('a publish outside a transaction writes nothing, before and after one inside', async () => {
    const publish = (value: string, transaction: object) =>
      codeOf(() => sluice.publish('t', value, { transaction }))
    const ended = await db.transaction().execute((transaction) => Promise.resolve(transaction))
    const codes = [await publish('first', ended), await publish('bare', bare)]
    codes.push(await db.transaction().execute((transaction) => publish('inside', transaction)))
    codes.push(await publish('late', ended))
    expect([codes, await published()]).toEqual([
      ['NOT_IN_TRANSACTION', 'NOT_IN_TRANSACTION', 'succeeded', 'NOT_IN_TRANSACTION'],
      ['inside'],
    ])
  })

  test('publishes that are not awaited commit in their order', async () => {
    const publishes: Promise<unknown>[] = []
    for (const values of ['abc', 'def'])
      await db.transaction().execute((transaction) => {
        for (const value of values) publishes.push(sluice.publish('t', value, { transaction }))
        return sql`SELECT 1`.execute(transaction)
      })
    await Promise.all(publishes)
    expect((await published()).join('')).toBe('abcdef')
  })

  test.each([
    ['its mark', /set_config\('sluice.in_transaction|\|\| '\[/],
    ['its mark and its block', /set_config\('sluice.in_transaction|\|\| '\[|^DO/],
  ])('a publish is stored once if a middleware delays %s', async (_name, delayed) => {
    delayOf = (text) => (delayed.test(text) ? nextTurn() : undefined)
    for (const value of ['first', 'second']) {
      await bare.query('BEGIN')
      await sluice.publish('t', value, { transaction: bare })
      await bare.query('COMMIT')
    }
    expect(await published()).toEqual(['first', 'second'])
  })
})

describe('with a Kysely dialect that ignores a rollback at the commit', () => {
  let statements: string[]
  let onStatement: () => unknown
  let connection: pg.Client
  let db: Kysely<unknown>

  beforeEach(async () => {
    connection = new pg.Client(await use('current'))
    await connection.connect()
    closers.add('connection', () => connection.end())
    statements = []
    onStatement = () => undefined
    const query = async (text: string) => {
      statements.push(text)
      onStatement()
      return { rows: (await connection.query<object>(text)).rows }
    }
    const pool = { connect: () => Promise.resolve({ query, release: () => undefined }) }
    db = new Kysely({ dialect: new PostgresDialect({ pool: pool as never }) })
  })

  test('the commit fails after a timeout during parsing', async () => {
    await expect(
      db
        .transaction()
        .execute((transaction) => timeOutEarly(transaction, (text) => sql.raw(text).execute(transaction))),
    ).rejects.toThrow('A write to the outbox has aborted this transaction')
  })

  test('a commit at any moment of a failing publish keeps the other work', async () => {
    const statementCount = 9
    for (let count = 1; count <= statementCount; count++) {
      let publishing: Promise<unknown> | undefined
      await db.transaction().execute(async (transaction) => {
        await sql.raw(`${ORDER}; SET LOCAL lock_timeout = 1`).execute(transaction)
        statements = []
        const sent = new Promise<void>((resolve) => {
          onStatement = () => statements.length === count && resolve()
        })
        publishing = codeOf(() => sluice.publish('blocked', '', { transaction }))
        await Promise.race([sent, publishing])
      })
      await publishing
    }
    expect(await orders()).toHaveLength(statementCount)
  })

  test.each([
    ['commit', 'unknown', ['a']],
    ['commit; begin', 'unknown', ['a']],
    ['rollback', 'unknown', []],
    ['rollback to mine', 'Error: A concurrent rollback has undone the write to the outbox.', []],
  ])(
    '"%s" between a write and the read of its outcome gives the outcome "%s"',
    async (end, outcome, stored) => {
      await db.transaction().execute(async (transaction) => {
        await sql`savepoint mine`.execute(transaction)
        onStatement = () => statements.at(-2)?.startsWith('DO') && connection.query(end)
        expect(await outcomeOf(sluice.publish('t', 'a', { transaction }))).toBe(outcome)
      })
      expect(await published()).toEqual(stored)
    },
  )

  test('the first publish outside a transaction has the outcome "no"', async () => {
    const transaction = await db.transaction().execute((ended) => Promise.resolve(ended))
    expect([await outcomeOf(sluice.publish('t', 'a', { transaction })), await published()]).toEqual([
      'no',
      [],
    ])
  })

  test('invalid input sends no statement', async () => {
    await db.transaction().execute(async (transaction) => {
      const calls = [
        ...INVALID.map((options) => () => sluice.publish('t', '', { ...options, transaction })),
        () => sluice.publish('a b', '', { transaction }),
        () => sluice.cancel('t', '', { transaction }),
      ]
      expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => 'INVALID_MESSAGE'))
    })
    expect(statements).toEqual(['begin', 'commit'])
  })

  test('a batch takes one statement and one subtransaction', async () => {
    await db.transaction().execute((transaction) => sluice.cancel('other', 'a', { transaction }))
    statements = []
    const messages = Array.from({ length: 500 }, (_, value) => ({ value }))
    await db.transaction().execute((transaction) => sluice.publishAll('t', messages, { transaction }))
    expect(statements).toEqual(['begin', expect.stringContaining('sluice.outbox_try'), 'commit'])
    expect(
      await column(
        "SELECT count(*) || ' in ' || count(DISTINCT xmin::text) FROM sluice.outbox WHERE topic = 't'",
      ),
    ).toEqual(['500 in 1'])
  })

  test('the library of 0.7.0 publishes with the current schema', async () => {
    const released = new (await releasedClient('0.7.0')).Sluice(CLUSTER_URL)
    closers.add('client', () => released.close())
    await db
      .transaction()
      .execute((transaction) => released.publish('t', 'old', { expiresInMs: 5, transaction }))
    expect(await published()).toEqual(['old'])
  })
})
