import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals'
import type * as Client from '@sluice/client'
import { DATABASE_SCHEMA, type Message, Sluice, type SluiceError, type SqlTransaction } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import pg from 'pg'
import { sluice as runSluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { examplesOf } from '../packaging/documented-code.js'

const WAIT_MS = 90_000
const EFFECTS = 'CREATE TABLE public.effects (topic text, n integer)'
const SERIALIZABLE = '-c default_transaction_isolation=serializable'

let folder: string
let server: Awaited<ReturnType<typeof startPostgres>>
let cluster: LocalCluster
let url: string
let sharedUrl: string
let pool: pg.Pool
let sluice: Sluice
let errors: SluiceError[]
let closers: Closers

beforeAll(async () => {
  folder = makeTemporaryFolder('inbox')
  server = await startPostgres({ dataDirectory: path.join(folder, 'data'), durable: false })
  sharedUrl = await server.createDatabase('shared')
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  await cluster.retryImmediately()
  url = `http://127.0.0.1:${cluster.port}`
}, 180_000)
afterAll(async () => {
  await Promise.all([cluster.destroy(), server.stop()])
  rmSync(folder, { recursive: true, force: true })
})
beforeEach(async () => {
  sluice = new Sluice(url)
  errors = []
  closers = new Closers()
  pool = openPool(sharedUrl)
  await pool.query(`${DATABASE_SCHEMA} DROP TABLE IF EXISTS effects; ${EFFECTS}`)
})
afterEach(async () => {
  await sluice.close({ timeoutMs: 0 })
  await closers.closeAll()
})

function openPool(connectionString: string, options = ''): pg.Pool {
  const opened = new pg.Pool({ connectionString, options, max: 12 }).on('error', () => undefined)
  closers.add('pool', () => opened.end())
  return opened
}

async function begin(statement: string): Promise<pg.PoolClient> {
  const client = await pool.connect()
  closers.add('connection', () => client.release(true))
  await client.query(`BEGIN; ${statement}`)
  return client
}

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => from + i)
const column = async (text: string, ...values: unknown[]) =>
  (await pool.query<unknown[]>({ text, values, rowMode: 'array' })).rows.map(([value]) => value)
const effectsOf = (topic: string) => column('SELECT n FROM effects WHERE topic = $1 ORDER BY n', topic)
const rowsOf = (group: string) =>
  column('SELECT offsets::text FROM sluice.inbox WHERE group_name = $1 ORDER BY inbox.offsets', group)
const merged = (group: string, rows: string[]) =>
  eventually(async () => expect(await rowsOf(group)).toEqual(rows), WAIT_MS)
const waitsFor = (event: string) =>
  eventually(
    async () => expect(await column('SELECT wait_event FROM pg_stat_activity')).toContain(event),
    WAIT_MS,
  )
const optionsOf = (group: string) => ({
  group,
  database: pool,
  onError: (error: unknown) => void errors.push(error as SluiceError),
})
const publish = (topic: string, values: readonly unknown[]) =>
  sluice.publishAll(
    topic,
    values.map((value) => ({ value, timestamp: 1_700_000_000_000 })),
  )
const record = (given: Message | Message[], transaction: SqlTransaction) => {
  const messages = [given].flat()
  return transaction.query('INSERT INTO public.effects SELECT $1, unnest($2::integer[])', [
    messages[0]!.topic,
    messages.map(({ text }) => text),
  ])
}
const drained = (group: string) =>
  eventually(
    async () =>
      expect(await sluice.request('GET', `/groups/${group}`)).toMatchObject({ topics: [{ lag: 0 }] }),
    WAIT_MS,
  )
const failureOf = (worker: Promise<void>) =>
  worker.then(
    () => undefined,
    (error: unknown) => error as SluiceError,
  )

async function seek(topic: string, to: string): Promise<void> {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic,
    group: topic,
    ack: 'each',
  })
  await sluice.request('POST', '/consumer/seek', { topic, consumer_id, to })
}

/** Runs a worker until its group has no lag. A message that is no integer becomes a dead letter. */
async function drain(topic: string): Promise<void> {
  const stop = new AbortController()
  const options = { ...optionsOf(topic), maxDeliveries: 1, signal: stop.signal }
  await Promise.all([sluice.workBatch(topic, options, record), drained(topic).then(() => stop.abort())])
}

test('a job does not start if it expires while its claim waits for the database', async () => {
  const topic = 'expiring'
  void sluice.work(topic, optionsOf(topic), record)
  await sluice.publish(topic, 0)
  await drained(topic)
  const lock = await begin('LOCK sluice.inbox')
  const job = await sluice.publish(topic, 1, { expiresInMs: 1000 })
  await eventually(() => expect(Date.now()).toBeGreaterThan(job.timestamp + 1500), WAIT_MS)
  await lock.query('COMMIT')
  await drained(topic)
  expect(await effectsOf(topic)).toEqual([0])
  expect(await sluice.listOffsets(`${topic}.dead`)).toMatchObject([{ end: 1 }])
})

test('a job that outlasts a stop is rolled back, and uses a stall', async () => {
  const topic = 'stopped'
  const options = { ...optionsOf(topic), maxDeliveries: 1, maxStalls: 1, leaseMs: 3_600_000 }
  const job = sluice.job(await sluice.publish(topic, 1), { group: topic })
  const recorded = Promise.withResolvers<undefined>()
  const worker = sluice.work(topic, options, async (message, transaction) => {
    await record(message, transaction)
    recorded.resolve(undefined)
    await once(message.signal, 'abort')
  })
  await recorded.promise
  await worker.close({ timeoutMs: 0 })
  await eventually(
    async () => expect(await job.status()).toMatchObject({ state: 'retrying', attempts: 0, stalls: 1 }),
    WAIT_MS,
  )
  expect(await effectsOf(topic)).toEqual([])
  await drain(topic)
  expect(await effectsOf(topic)).toEqual([1])
})

test('aroundHandler sees a failed commit and a timeout, and its context reaches the handler', async () => {
  await pool.query('ALTER TABLE effects ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED')
  await publish('hooked', [1])
  const storage = new AsyncLocalStorage<number>()
  const outcomes: unknown[] = []
  const hooked = new Sluice(url, {
    aroundHandler: async ({ deliveryCount }, run) =>
      outcomes.push(
        await storage.run(deliveryCount, run).catch((error: unknown) => (error as SluiceError).code),
      ),
  })
  closers.add('client', () => hooked.close({ timeoutMs: 0 }))
  const stop = new AbortController()
  const hanging = { ...optionsOf('hooked'), handlerTimeoutMs: 1, signal: stop.signal }
  await hooked.work('hooked', hanging, () => new Promise(() => stop.abort()))
  void hooked.work('hooked', optionsOf('hooked'), async (message, transaction) => {
    await record(message.deliveryCount === 2 ? [message, message] : message, transaction)
    return storage.getStore()
  })
  await drained('hooked')
  expect([outcomes, await effectsOf('hooked')]).toEqual([['HANDLER_TIMEOUT', '23505', 3], [1]])
})

test('a lowered concurrency releases the jobs that wait for a connection, and a raised one stays within the pool', async () => {
  await Promise.all([publish('occupying', range(0, 10)), publish('resized', range(0, 20))])
  const [occupied, running] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  closers.add('handlers', () => {
    occupied.resolve(undefined)
    running.resolve(undefined)
  })
  const counts = { occupying: 0, resized: 0 }
  const start = (topic: keyof typeof counts, concurrency: number, end: Promise<void>) =>
    sluice.work(topic, { ...optionsOf(topic), concurrency }, async (message, transaction) => {
      counts[topic]++
      await end
      await record(message, transaction)
    })
  const holds = (active: number, started: number) =>
    eventually(async () => {
      const jobs = await sluice.countJobs('resized', { group: 'resized' })
      expect([jobs.active.count, counts.resized]).toEqual([active, started])
    }, WAIT_MS)
  void start('occupying', 10, occupied.promise)
  await eventually(() => expect(counts.occupying).toBe(10), WAIT_MS)
  const worker = start('resized', 8, running.promise)
  await holds(8, 1)
  worker.setConcurrency(2)
  await holds(2, 1)
  occupied.resolve(undefined)
  await drained('occupying')
  await holds(2, 2)
  worker.setConcurrency(100)
  await holds(11, 11)
  running.resolve(undefined)
  await drained('resized')
  expect([await effectsOf('resized'), errors]).toEqual([range(0, 20), []])
})

test('a postponed message is rolled back, and keeps its only attempt', async () => {
  await publish('postponed', [0])
  const counts: number[] = []
  void sluice.work(
    'postponed',
    { ...optionsOf('postponed'), maxDeliveries: 1 },
    async (message, transaction) => {
      await record(message, transaction)
      if (counts.push(message.deliveryCount) < 3) message.release({ delayMs: 1 })
    },
  )
  await drained('postponed')
  expect([await effectsOf('postponed'), counts, errors]).toEqual([[0], [1, 1, 1], []])
})

test('a filtered group applies each match once, also after a seek and with a worker of 0.5.0', async () => {
  const topic = 'filtered'
  const released = (await import(
    path.join(releasedBuild('0.5.0').root, 'libs/client/dist/index.js')
  )) as typeof Client
  const publishRange = (from: number, to: number) =>
    sluice.publishAll(
      topic,
      range(from, to).map((value) => ({ value, headers: { rest: String(value % 3) } })),
    )
  const matches = (to: number) => range(0, to).filter((value) => value % 3 === 1)
  await publishRange(0, 60)
  const stop = new AbortController()
  const filter = { headers: { rest: '1' } }
  const working = sluice.work(topic, { ...optionsOf(topic), filter, signal: stop.signal }, record)
  await eventually(async () => expect(await effectsOf(topic)).toEqual(matches(60)), WAIT_MS)
  stop.abort()
  await working

  await seek(topic, 'earliest')
  await publishRange(60, 90)
  const old = new released.Sluice(url)
  closers.add('client', () => old.close())
  void old.work(topic, optionsOf(topic), record)
  await drained(topic)
  expect(await effectsOf(topic)).toEqual(matches(90))
  expect(errors).toEqual([])
})

test('a row without a log epoch still matches its message, whose epoch is marked', async () => {
  await publish('marked', [0])
  await drain('marked')
  const { rowCount } = await pool.query(
    "UPDATE sluice.inbox SET log_epoch = NULL, applied_at = now() WHERE group_name = 'marked' AND log_epoch >> 52 = 1",
  )
  await seek('marked', 'earliest')
  await drain('marked')
  expect([rowCount, await effectsOf('marked')]).toEqual([1, [0]])
})

describe('a batch', () => {
  test('is one transaction, without the messages that were applied before', async () => {
    await publish('partly', range(0, 20))
    await drain('partly')
    await pool.query(
      "UPDATE sluice.inbox SET offsets = '[5,12)' WHERE group_name = 'partly'; DELETE FROM effects WHERE n NOT BETWEEN 5 AND 11",
    )
    await seek('partly', 'earliest')
    await drain('partly')
    expect(await effectsOf('partly')).toEqual(range(0, 20))
    expect(await column('SELECT DISTINCT xmin::text FROM effects')).toHaveLength(2)
  })

  test.each<[string, (message: Message, transaction: SqlTransaction) => unknown]>([
    ['throws', () => Promise.reject(new Error('poison'))],
    ['returns-an-error', () => new Error('poison')],
    ['nacks', (message) => message.nack()],
    ['aborts-the-transaction', (_message, transaction) => transaction.query('SELECT 1 / 0').catch(() => 0)],
  ])('loses only the message for which its handler %s', async (topic, poison) => {
    await publish(topic, range(0, 20))
    void sluice.workBatch(topic, { ...optionsOf(topic), maxDeliveries: 1 }, async (messages, transaction) => {
      const results = []
      for (const message of messages) {
        const result = await record(message, transaction).catch((error: unknown) => error)
        results.push(message.offset === 7 ? await poison(message, transaction) : result)
      }
      return results
    })
    await drained(topic)
    expect(await effectsOf(topic)).toEqual(range(0, 20).toSpliced(7, 1))
    await merged(topic, ['[0,7)', '[8,20)'])
  })

  test('is retried message by message after a timeout', async () => {
    await publish('hangs', range(0, 4))
    const sizes: number[] = []
    const options = { ...optionsOf('hangs'), handlerTimeoutMs: 500, maxDeliveries: 1000 }
    void sluice.workBatch('hangs', options, (messages, transaction) =>
      sizes.push(messages.length) === 1 ? new Promise(() => undefined) : record(messages, transaction),
    )
    await drained('hangs')
    expect([await effectsOf('hangs'), new Set(sizes)]).toEqual([range(0, 4), new Set([4, 1])])
  })

  test('commits nothing after a released message of an ordered partition', async () => {
    await publish('ordered', range(0, 10))
    let calls = 0
    void sluice.workBatch(
      'ordered',
      { ...optionsOf('ordered'), order: 'partition' },
      (messages, transaction) => {
        if (calls++ === 0) messages[4]!.release()
        return record(messages, transaction)
      },
    )
    await drained('ordered')
    expect(await column('SELECT n FROM effects ORDER BY xmin::text::bigint, n')).toEqual(range(0, 10))
  })

  test('of a typed topic leaves out a message that does not match the schema', async () => {
    const validate = (value: unknown) => (value === 1 ? { issues: [{ message: 'odd' }] } : { value })
    await publish('typed', range(0, 3))
    void sluice
      .topic('typed', { '~standard': { version: 1, vendor: 'test', validate } })
      .workBatch({ ...optionsOf('typed'), maxDeliveries: 1 }, record)
    await drained('typed')
    expect([await effectsOf('typed'), errors]).toMatchObject([[0, 2], [{ code: 'INVALID_MESSAGE' }]])
  })

  test.each([
    ['overlap', ''],
    ['serializable', SERIALIZABLE],
  ])('waits for a transaction that has some of its messages (%s)', async (topic, settings) => {
    const [started, resumed, stop] = [
      Promise.withResolvers<undefined>(),
      Promise.withResolvers<undefined>(),
      new AbortController(),
    ]
    const options = { ...optionsOf(topic), database: openPool(sharedUrl, settings) }
    await publish(topic, range(0, 5))
    void sluice.workBatch(topic, { ...options, signal: stop.signal }, async (messages, transaction) => {
      stop.abort()
      await record(messages, transaction)
      started.resolve(undefined)
      await resumed.promise
    })
    await started.promise
    await publish(topic, range(5, 10))
    await seek(topic, 'earliest')
    void sluice.workBatch(topic, options, record)
    await waitsFor('transactionid')
    resumed.resolve(undefined)
    await drained(topic)
    expect(await effectsOf(topic)).toEqual(range(0, 10))
  })
})

describe('the database', () => {
  test('may publish all tables, and a handler may change its role and search path', async () => {
    await pool.query(
      'CREATE PUBLICATION everything FOR ALL TABLES; CREATE ROLE tenant; GRANT INSERT ON effects TO tenant',
    )
    closers.add('publication', () => pool.query('DROP PUBLICATION everything'))
    await publish('tenant', range(0, 5))
    void sluice.work('tenant', optionsOf('tenant'), async (message, transaction) => {
      await transaction.query("SET LOCAL ROLE tenant; SET LOCAL search_path = ''")
      await record(message, transaction)
    })
    await merged('tenant', ['[0,5)'])
    for (const table of await column("SELECT tablename FROM pg_tables WHERE schemaname = 'sluice'"))
      await pool.query(`DELETE FROM sluice.${String(table)} WHERE random() > 1`)
    expect([await effectsOf('tenant'), errors]).toEqual([range(0, 5), []])
  })

  test('has a failed merge reported and retried', async () => {
    await pool.query(
      'ALTER TABLE sluice.inbox ADD CONSTRAINT narrow CHECK (upper(offsets) - lower(offsets) = 1) NOT VALID',
    )
    await publish('unmerged', range(0, 2))
    void sluice.work('unmerged', optionsOf('unmerged'), record)
    await eventually(() => expect(errors).toMatchObject([{ constraint: 'narrow' }]), WAIT_MS)
    await pool.query('ALTER TABLE sluice.inbox DROP CONSTRAINT narrow')
    await merged('unmerged', ['[0,2)'])
  })

  test('accepts the schema from several sessions at once, and again without waiting for any table', async () => {
    pool = openPool(await server.createDatabase('concurrent'), SERIALIZABLE)
    await Promise.all(range(0, 6).map(() => pool.query(DATABASE_SCHEMA)))
    await begin('LOCK sluice.inbox, sluice.outbox, sluice.outbox_backlog, sluice.settings')
    await pool.query(DATABASE_SCHEMA)
    expect(await column('SELECT sluice.schema_version()')).toEqual([7])
  })

  test('is upgraded after a dump has ended, and current workers and relays continue where those of 0.4.0 stop', async () => {
    const released = (await import(
      path.join(releasedBuild('0.4.0').root, 'libs/client/dist/index.js')
    )) as typeof Client
    const databaseUrl = await server.createDatabase('upgraded')
    pool = openPool(databaseUrl)
    await pool.query(`ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
      ${released.DATABASE_SCHEMA} ${EFFECTS}; CREATE ROLE app; GRANT USAGE ON SCHEMA sluice TO app;
      GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA sluice TO app;
      GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA sluice, public TO app`)
    const options = {
      ...optionsOf('upgraded'),
      database: openPool(databaseUrl, '-c role=app'),
      concurrency: 2,
    }
    const old = new released.Sluice(url)
    closers.add('client', () => old.close())
    await old.outbox(options.database).start()
    void old.work('upgraded', options, record)
    let count = 0
    const traffic = async () => {
      for (const n of range(count, (count += 30)))
        await options.database.query(`SELECT sluice.publish('upgraded', '${n}')`)
      await eventually(async () => expect(await effectsOf('upgraded')).toEqual(range(0, count)), WAIT_MS)
    }
    await begin("SELECT sluice.publish('uncommitted', 'x')")
    const dump = await begin('LOCK sluice.inbox, sluice.outbox IN ACCESS SHARE MODE')
    const upgrade = pool.query(DATABASE_SCHEMA)
    await waitsFor('PgSleep')
    await traffic()
    await old.close()
    await Promise.all([dump.query('COMMIT'), upgrade])
    await sluice.outbox(options.database).start()
    void sluice.work('upgraded', options, record)
    await traffic()
    await drained('upgraded')
    expect(errors).toEqual([])
    await seek('upgraded', 'earliest')
    await traffic()
    await drained('upgraded')
    expect(await effectsOf('upgraded')).toEqual(range(0, count))
  })
})

describe('gaps', () => {
  const libraryOf = async (version: '0.4.0' | '0.5.0') =>
    (await import(path.join(releasedBuild(version).root, 'libs/client/dist/index.js'))) as typeof Client
  const claimOf = (offset: number | string, { count = 1, epoch = 1 } = {}) =>
    `sluice.inbox_claim_range(7, ${offset}, ${epoch}, array_fill(1, '{${count}}'), 'gaps', 'gaps.1', 'c/1', NULL)`
  const claimEven = (to: number) =>
    pool.query(`SELECT ${claimOf('n')} FROM generate_series(0, ${to}, 2) AS n`)
  const merge = () => pool.query('SELECT sluice.inbox_merge_ranges(7, 0)')
  const shrunk = (group: string) =>
    eventually(async () => expect((await rowsOf(group)).length).toBeLessThan(8), WAIT_MS)

  beforeEach(() => pool.query("DELETE FROM sluice.inbox WHERE group_name = 'gaps'"))

  test('of a filter leave few rows, and a dead letter among them is applied once when it is redriven', async () => {
    const topic = 'sparse'
    await sluice.createTopic(topic, { partitions: 1 })
    await sluice.publishAll(
      topic,
      range(0, 200).map((value) => ({ value, headers: { rest: String(value % 2) } })),
    )
    const options = {
      ...optionsOf(topic),
      filter: { headers: { rest: '0' } },
      maxDeliveries: 1,
      concurrency: 4,
    }
    let isBroken = true
    const stop = new AbortController()
    const working = sluice.work(topic, { ...options, signal: stop.signal }, async (message, transaction) => {
      if (isBroken && message.offset === 50) throw new Error('broken')
      await record(message, transaction)
    })
    await drained(topic)
    await shrunk(topic)
    await pool.query('CREATE TABLE public.before_redrive AS TABLE sluice.inbox')
    isBroken = false
    await sluice.request('POST', `/topics/${topic}.dead/redrive`, {})
    await drained(topic)
    stop.abort()
    await working
    await drain(topic)
    const evens = range(0, 100).map((n) => 2 * n)
    expect(await effectsOf(topic)).toEqual(evens)

    await pool.query(
      'TRUNCATE sluice.inbox; INSERT INTO sluice.inbox TABLE before_redrive; DELETE FROM effects WHERE n = 50',
    )
    expect(await failureOf(sluice.work(topic, options, record))).toMatchObject({ code: 'INBOX_BEHIND' })
    await seek(topic, 'earliest')
    await drain(topic)
    expect(await effectsOf(topic)).toEqual(evens)
  })

  test('that an older schema has left are packed when any worker starts, and the functions of 0.4.0 cannot change them', async () => {
    pool = openPool(await server.createDatabase('grown'))
    await pool.query((await libraryOf('0.5.0')).DATABASE_SCHEMA)
    await claimEven(2000)
    await pool.query(DATABASE_SCHEMA)
    void sluice.work('idle', optionsOf('idle'), record)
    await merged('gaps', ['[0,2001)'])
    await pool.query((await libraryOf('0.4.0')).DATABASE_SCHEMA)
    await pool.query(`SELECT ${claimOf(2001)}`)
    for (const call of ["inbox_claim(7, 1, 1, 'gaps', 'gaps.1')", 'inbox_merge(7, 0)'])
      await expect(pool.query(`SELECT sluice.${call}`)).rejects.toThrow('0.4.0 cannot use')
    expect(await column(`SELECT ${claimOf(0, { count: 3 })}`)).toEqual(['ana'])
  })

  test('are packed around a running handler, and tell other log epochs apart', async () => {
    await claimEven(400)
    const running = await begin(`SELECT ${claimOf(101)}`)
    await eventually(async () => {
      await merge()
      expect((await rowsOf('gaps')).length).toBeLessThan(16)
    }, WAIT_MS)
    await running.query('COMMIT')
    await merge()
    expect(await column(`SELECT ${claimOf(0, { count: 2, epoch: 2 })}`)).toEqual(['oo'])
    expect(await column(`SELECT ${claimOf(99, { count: 5 })}`)).toEqual(['naaan'])
  })

  test('are not claimed again from a snapshot that precedes a merge', async () => {
    await claimEven(20)
    await merge()
    const stale = await begin('SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1')
    await pool.query(`SELECT ${claimOf(1)}`)
    await merge()
    await expect(stale.query(`SELECT ${claimOf(1)}`)).rejects.toMatchObject({ code: '40001' })
  })

  test('are not claimed again by a worker that has waited while the first claim was folded', async () => {
    await claimEven(20)
    await merge()
    const first = await begin(`SELECT ${claimOf(1)}`)
    const second = column(`SELECT ${claimOf(1)}`)
    await waitsFor('transactionid')
    await first.query('SELECT sluice.inbox_merge_ranges(7, 0); COMMIT')
    expect(await second).toEqual(['a'])
  })

  test('are each claimed once under concurrent claims and merges, and end as one row', async () => {
    const [start, count] = [2 ** 40 - 200, 401]
    const fresh: number[] = []
    await Promise.all(
      [37, 37, 101, 233].map(async (stride) => {
        for (const step of range(0, count)) {
          const from = (step * stride) % count
          const [letters] = await column(
            `SELECT ${claimOf(start + from, { count: Math.min(1 + (step % 3), count - from) })}`,
          )
          for (const { index } of (letters as string).matchAll(/n/g)) fresh.push(from + index)
          if (step % 10 === 0) await merge()
        }
      }),
    )
    await merge()
    expect(fresh.toSorted((a, b) => a - b)).toEqual(range(0, count))
    expect(await rowsOf('gaps')).toEqual([`[${start},${start + count})`])
  })
})

describe('a restore', () => {
  /** Returns a function that restores the current rows. */
  async function backUpDatabase(): Promise<() => Promise<unknown>> {
    await pool.query(`DROP TABLE IF EXISTS saved_inbox, saved_effects;
      CREATE TABLE public.saved_inbox AS TABLE sluice.inbox; CREATE TABLE public.saved_effects AS TABLE effects`)
    return () =>
      pool.query(
        'TRUNCATE sluice.inbox, effects; INSERT INTO sluice.inbox TABLE saved_inbox; INSERT INTO effects TABLE saved_effects',
      )
  }

  test('of the database stops running and new workers, until the group seeks back', async () => {
    await publish('behind', [0])
    const running = failureOf(sluice.work('behind', optionsOf('behind'), record))
    await drained('behind')
    const restore = await backUpDatabase()
    await publish('behind', [1, 2])
    await drained('behind')
    await restore()
    await publish('behind', [3])
    expect(await running).toMatchObject({ code: 'INBOX_BEHIND' })
    await expect(sluice.work('behind', optionsOf('behind'), record)).rejects.toMatchObject({
      code: 'INBOX_BEHIND',
    })
    await seek('behind', 'earliest')
    await drain('behind')
    expect(await effectsOf('behind')).toEqual(range(0, 4))
  })

  test.each([
    { topic: 'always', commandCount: 1, effects: range(0, 4) },
    { topic: 'adopted', commandCount: 2, effects: range(1, 4) },
  ])(
    'of the database is repaired by the commands in the error ($topic)',
    async ({ topic, commandCount, effects }) => {
      await sluice.createTopic(topic, { partitions: 1 })
      await publish(topic, [0])
      if (topic === 'adopted') await seek(topic, 'latest')
      await publish(topic, [1, 'dead'])
      await drain(topic)
      const restore = await backUpDatabase()
      await publish(topic, [2, 3])
      await drain(topic)
      await restore()
      const { message } = (await failureOf(sluice.work(topic, optionsOf(topic), record)))!
      const commands = message.match(/group seek .*/g)!
      expect(commands).toHaveLength(commandCount)
      for (const command of commands)
        expect(await runSluice([...command.split(' '), '--url', url], folder)).toMatchObject({ code: 0 })
      await drain(topic)
      expect(await effectsOf(topic)).toEqual(effects)
    },
    180_000,
  )

  test('of the database stops no worker for a dead letter or an ack without the inbox, or after a seek has accepted the loss', async () => {
    await publish('intact', [0, 'dead'])
    await drain('intact')
    await publish('intact', [9])
    for await (const message of sluice.subscribe('intact', { group: 'intact', follow: false })) message.ack()
    const restore = await backUpDatabase()
    await restore()
    await publish('intact', [1])
    await drain('intact')
    await restore()
    await seek('intact', 'latest')
    await publish('intact', [2])
    await drain('intact')
    expect(await effectsOf('intact')).toEqual([0, 2])
  })

  test('of the rows alone stops a worker, while the absence of all rows is only reported', async () => {
    await publish('rows', [0, 1])
    await drain('rows')
    await pool.query("UPDATE sluice.inbox SET offsets = '[0,1)' WHERE group_name = 'rows'")
    expect(await failureOf(sluice.work('rows', optionsOf('rows'), record))).toMatchObject({
      code: 'INBOX_BEHIND',
    })
    await pool.query("DELETE FROM sluice.inbox WHERE group_name = 'rows'")
    await publish('rows', [2])
    await drain('rows')
    expect(await effectsOf('rows')).toEqual([0, 1, 2])
    expect(errors.map(({ code }) => code)).toEqual(['INBOX_BEHIND'])
  })

  test('of the cluster neither skips identical new messages nor silently repeats old ones', async () => {
    const backup = path.join(folder, 'backup')
    for (const topic of ['running', 'younger', 'both', 'legacy', 'reused']) await publish(topic, [0])
    for (const topic of ['both', 'legacy', 'reused']) await drain(topic)
    const restoreDatabase = await backUpDatabase()
    await publish('both', [1])
    await drain('both')
    await seek('running', 'earliest')
    await sluice.createTopic('ticks', { partitions: 1 })
    await sluice.schedule('ticks', 'secondly', { cron: '* * * * * *', missed: 'all' })
    await seek('ticks', 'earliest')
    expect(await runSluice(['backup', '--url', url, backup], folder)).toMatchObject({ code: 0 })
    await restoreDatabase()
    void sluice.work('running', optionsOf('running'), record)
    await publish('running', [1, 2])
    for (const topic of ['legacy', 'reused']) await publish(topic, [1])
    await Promise.all([drained('running'), drain('younger'), drain('legacy'), drain('reused')])
    await pool.query(
      "UPDATE sluice.inbox SET log_epoch = NULL, applied_at = now() WHERE group_name = 'legacy'",
    )
    const ticks: Message[] = []
    const dueAt = ({ headers }: Message) => Date.parse(headers['scheduled-at']!)
    const tickAfter = async (time: number) => {
      const stop = new AbortController()
      const worker = sluice.work('ticks', { ...optionsOf('ticks'), signal: stop.signal }, (tick) =>
        ticks.push(tick),
      )
      await eventually(() => expect(ticks.some((tick) => dueAt(tick) > time)).toBe(true), WAIT_MS)
      stop.abort()
      await worker
      return ticks.find((tick) => dueAt(tick) > time)!
    }
    const original = await tickAfter(Date.now())

    await cluster.destroy()
    cluster = await LocalCluster.start({ single: true, brokers: 1, port: cluster.port, backup })
    await publish('running', [1, 2, 3])
    await drained('running')
    await seek('running', 'earliest')
    await drained('running')
    expect(await effectsOf('running')).toEqual([0, 1, 1, 2, 2, 3])

    const later = await tickAfter(Date.now())
    await sluice.unschedule('ticks', 'secondly')
    const repeated = ticks.findLast((tick) => dueAt(tick) === dueAt(original))!
    const isReported = ({ offset, partition }: Message) =>
      errors.some(
        ({ code, message }) =>
          code === 'POSSIBLE_DUPLICATE' && message.includes(`offset ${offset} of ${partition}`),
      )
    expect([original, repeated, later].map(({ headers }) => headers['possible-duplicate'])).toEqual([
      undefined,
      'restore',
      undefined,
    ])
    expect([repeated, later].map(isReported)).toEqual([true, false])

    // One group is not in the backup, and the other has rows as version 0.4.0 writes them.
    for (const topic of ['younger', 'legacy']) {
      await publish(topic, [1])
      const { code, message } = (await failureOf(sluice.work(topic, optionsOf(topic), record)))!
      expect(code).toBe('INBOX_MISMATCH')
      await pool.query(message.split('run: ')[1]!)
      await seek(topic, 'earliest')
      await drain(topic)
    }
    expect([await effectsOf('younger'), await effectsOf('legacy')]).toEqual([
      [0, 1],
      [0, 1, 1],
    ])
    await expect(sluice.work('both', optionsOf('both'), record)).rejects.toMatchObject({
      code: 'INBOX_BEHIND',
    })
    await sluice.request('DELETE', '/topics/both')
    await sluice.createTopic('both')
    await publish('both', [7])
    await drain('both')
    expect(await effectsOf('both')).toEqual([0, 7])

    const restoreAgain = await backUpDatabase()
    await publish('reused', [2])
    await drain('reused')
    await restoreAgain()
    expect(await failureOf(sluice.work('reused', optionsOf('reused'), record))).toMatchObject({
      code: 'INBOX_BEHIND',
    })
  }, 300_000)
})

test('an inbox stores the result of a commit, rolls back a cancelled job, and invents no result for a duplicate', async () => {
  const options = { ...optionsOf('results'), results: true, leaseMs: 4000, concurrency: 2 }
  const add = async (n: number) => sluice.job(await sluice.publish('results', n), { group: 'results' })
  const [applied, cancelled] = [await add(1), await add(2)]
  void sluice.work('results', options, async (message, transaction) => {
    await record(message, transaction)
    if (message.text === '2') await Promise.all([once(message.signal, 'abort'), cancelled.cancel()])
    return message.text
  })
  expect(await applied.result()).toBe('1')
  await expect(cancelled.result()).rejects.toMatchObject({ code: 'JOB_CANCELLED' })
  expect(await effectsOf('results')).toEqual([1])
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic: 'results',
    group: 'results',
    ack: 'each',
  })
  await sluice.request('POST', '/consumer/seek', { topic: 'results', consumer_id, to: 'earliest' })
  await expect(applied.result()).rejects.toMatchObject({ code: 'INVALID_RESULT' })
  expect((await applied.status()).resultError).toContain('the inbox skipped the handler')
  await expect(cancelled.result()).rejects.toMatchObject({ code: 'JOB_CANCELLED' })
})

describe('the fan-in recipe', () => {
  interface Recipe {
    readonly FLOWS_TABLE: string
    readonly flows: (
      client: Sluice,
      options: object,
    ) => {
      start(id: string, children: readonly string[], transaction: SqlTransaction): Promise<void>
      work(
        database: object,
        handler: (message: Message, transaction: SqlTransaction) => unknown,
      ): Promise<unknown>
    }
  }

  test('publishes each parent once, with the outcome of every child', async () => {
    const file = path.join(folder, 'flows.mjs')
    writeFileSync(file, examplesOf('docs/guides/fan-in.md')[0]!.text)
    const { FLOWS_TABLE, flows } = (await import(file)) as Recipe
    const printing = jest.spyOn(console, 'error').mockImplementation(() => undefined)
    closers.add('console', () => printing.mockRestore())
    await pool.query(FLOWS_TABLE)
    const outbox = sluice.outbox(pool)
    await outbox.start()
    const start = async (id: string, children: readonly string[], options: object): Promise<void> => {
      const transaction = await begin('')
      await flows(sluice, { checkMs: 100, ...options }).start(id, children, transaction)
      await transaction.query('COMMIT')
    }
    const parents: unknown[] = []
    void sluice.work('flow.parents', (message) => void parents.push(message.json()))
    let isRepaired = false
    void flows(sluice, { checkMs: 100 }).work(pool, async (message, transaction) => {
      const { child } = message.json<{ child: string }>()
      await transaction.query('INSERT INTO effects VALUES ($1)', [child])
      if (isRepaired) return
      if (child === 'cancelled') await sluice.job(message.jobId).cancel()
      if (child === 'slow') await eventually(() => expect(parents).toHaveLength(2), WAIT_MS)
      else if (child === 'flaky' ? message.deliveryCount === 1 : child !== 'healthy') throw new Error(child)
    })
    await start('mixed', ['healthy', 'flaky', 'poison', 'cancelled'], {})
    await eventually(() => expect(parents).toHaveLength(1), WAIT_MS)
    await start('late', ['slow'], { timeoutMs: 0 })
    await eventually(() => expect(parents).toHaveLength(2), WAIT_MS)

    isRepaired = true
    const topic = 'flow.children'
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic,
      group: 'workers',
      ack: 'each',
    })
    await sluice.request('POST', `/topics/${topic}.dead/redrive`, {})
    await sluice.request('POST', '/consumer/seek', { topic, consumer_id, to: 'earliest' })
    await eventually(async () => {
      const query = `topic=${topic}&consumer_id=${String(consumer_id)}`
      expect(await sluice.request('GET', `/consumer/lag?${query}`)).toMatchObject({ lag: 0 })
    }, WAIT_MS)
    await outbox.drained()
    const published: unknown[] = []
    for await (const message of sluice.subscribe('flow.parents', { follow: false }))
      published.push(message.json())
    expect(new Set(published)).toEqual(
      new Set([
        {
          id: 'mixed',
          outcomes: { healthy: 'completed', flaky: 'completed', poison: 'failed', cancelled: 'cancelled' },
        },
        { id: 'late', outcomes: { slow: 'expired' } },
      ]),
    )
    expect(await column('SELECT topic FROM effects ORDER BY topic')).toEqual(['flaky', 'healthy'])
  })
})
