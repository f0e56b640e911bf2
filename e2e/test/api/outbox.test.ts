import path from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import type * as Client from '@sluice/client'
import { DATABASE_SCHEMA, type Message, Sluice, type SluiceError } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { openPool } from '../../src/drills/bank/transfer.js'
import { sluice as runSluice } from '../../src/harness/command.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { LocalCluster } from '../../src/index.js'

const WAIT_MS = 60_000

let cluster: LocalCluster
let url: string
let databaseUrl: string
let pool: pg.Pool
let sluice: Sluice
let errors: SluiceError[]
let closers: Closers
const onError = (error: unknown) => void errors.push(error as SluiceError)

beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  await cluster.retryImmediately()
  url = `http://127.0.0.1:${cluster.port}`
  // The application's role owns its database, and is no superuser.
  await inDatabase(cluster.postgresUrl, async (client) => {
    await client.query("CREATE ROLE app LOGIN PASSWORD 'app'")
    await client.query('CREATE DATABASE app OWNER app')
  })
  databaseUrl = `postgres://app:app@${new URL(cluster.postgresUrl).host}/app`
  pool = openPool(databaseUrl)
  await pool.query((await runSluice(['outbox', 'sql'], cluster.dataDirectory)).output)
  await pool.query(`${DATABASE_SCHEMA} CREATE TABLE effects (topic text, value text)`)
}, 120_000)
afterAll(async () => {
  await pool.end()
  await cluster.destroy()
})
beforeEach(() => {
  sluice = new Sluice(url)
  errors = []
  closers = new Closers()
})
afterEach(async () => {
  await sluice.close()
  await closers.closeAll()
})

const column = async (query: string, ...values: unknown[]) =>
  (await pool.query<unknown[]>({ text: query, values, rowMode: 'array' })).rows.map(([value]) => value)
const effectsOf = (topic: string) =>
  column('SELECT value FROM effects WHERE topic = $1 ORDER BY value', topic)
const relayed = () =>
  eventually(async () => expect(await column('SELECT topic FROM sluice.outbox')).toEqual([]), WAIT_MS)
const drained = (group: string) =>
  eventually(
    async () =>
      expect(await sluice.request('GET', `/groups/${group}`)).toMatchObject({ topics: [{ lag: 0 }] }),
    WAIT_MS,
  )

async function readAll(topic: string): Promise<Message[]> {
  const messages = []
  for await (const message of sluice.subscribe(topic, { follow: false })) messages.push(message)
  return messages
}
const textsOf = async (topic: string) => (await readAll(topic)).map(({ text }) => text)

async function connection(): Promise<pg.PoolClient> {
  const client = await pool.connect()
  closers.add('connection', () => client.release(true))
  return client
}

describe('the outbox', () => {
  test('takes messages from SQL and from a trigger, in every form', async () => {
    await pool.query(`
      CREATE TABLE things (name text);
      CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM sluice.publish('forms', to_jsonb(NEW)); RETURN NEW; END $$;
      CREATE TRIGGER announce AFTER INSERT ON things FOR EACH ROW EXECUTE FUNCTION announce();
      INSERT INTO things VALUES ('é');
      SELECT sluice.publish('forms', 'plain', 'key', '{"h":"v","none":null}'), sluice.publish('forms', '[1 ]'::json), sluice.publish('forms', '', repeat('k', 100));
      SELECT sluice.publish_bytes('forms', repeat('b', 600000)::bytea);
      SELECT sluice.publish('forms', 'later', deliver_at => now() + interval '1 day', schedule_id => 'x');
      SELECT sluice.publish('forms', 'past', deliver_at => '-infinity')`)
    await sluice.outbox(pool, { onError }).start()
    await relayed()
    await eventually(
      async () =>
        expect(await textsOf('forms')).toEqual([
          '{"name": "é"}',
          'plain',
          '[1 ]',
          '',
          'b'.repeat(600_000),
          'past',
        ]),
      WAIT_MS,
    )
    expect((await readAll('forms')).slice(1, 4).map(({ key, headers }) => [key, headers])).toEqual([
      ['key', { h: 'v' }],
      [undefined, {}],
      ['k'.repeat(100), {}],
    ])
    expect([await sluice.cancel('forms', 'x'), errors]).toEqual([true, []])
  })

  test.each([
    ["'a b', 'v'", 'the topic must be'],
    ["'t', NULL", 'must not be null'],
    ["'t', repeat('x', 1048577)", 'the limit is 1048576'],
    [`'t', 'v', headers => '{"n":1}'`, 'must be a string'],
    [`'t', 'v', headers => '[]'`, 'must be a JSON object'],
    [`'t', 'v', headers => '{"sluice.source":"x"}'`, 'are reserved'],
    ["'t', 'v', deliver_at => 'infinity'", 'at most 366 days'],
    ["'t', 'v', schedule_id => 'x'", 'needs deliver_at'],
  ])('rejects sluice.publish(%s)', async (parameters, text) => {
    await expect(pool.query(`SELECT sluice.publish(${parameters})`)).rejects.toThrow(text)
  })

  test('rejects what is not an open transaction, and what it cannot store', async () => {
    const transaction = await connection()
    await expect(sluice.publish('t', 'v', { transaction })).rejects.toMatchObject({
      code: 'NOT_IN_TRANSACTION',
    })
    for (const wrong of [undefined, databaseUrl, {}])
      await expect(sluice.publish('t', 'v', { transaction: wrong as object })).rejects.toThrow(
        'must come from',
      )
    expect(() => sluice.outbox(transaction)).toThrow('must be a connection pool')
    await transaction.query('BEGIN')
    for (const options of [
      { id: 'x' },
      { dedupKey: '\0' },
      { headers: { h: '\0' } },
      { key: '\ud83d' },
      { delayMs: 1e11 },
    ])
      await expect(sluice.publish('t', 'v', { ...options, transaction })).rejects.toMatchObject({
        code: 'INVALID_MESSAGE',
      })
    await expect(sluice.publishAll('t', [{ value: 'v', transaction } as never])).rejects.toThrow(
      'cannot use a transaction',
    )
  })

  test('and the inbox name the command that creates a missing schema', async () => {
    const bare = openPool(cluster.postgresUrl)
    closers.add('pool', () => bare.end())
    const missing = { code: 'SCHEMA_MISSING', message: expect.stringContaining('sluice outbox sql') }
    await expect(sluice.outbox(bare).start()).rejects.toMatchObject(missing)
    await expect(sluice.work('t', { database: bare }, () => undefined)).rejects.toMatchObject(missing)
    await expect(
      drizzle(bare).transaction((transaction) => sluice.publish('t', 'v', { transaction })),
    ).rejects.toMatchObject(missing)
  })

  test('is not held up by an open transaction, whose message follows when it commits', async () => {
    const transaction = await connection()
    await transaction.query('BEGIN')
    await sluice.publish('open', 'slow', { transaction })
    await pool.query("SELECT sluice.publish('open', n::text) FROM generate_series(1, 2500) AS n")
    await Promise.all([1, 2, 3].map(() => sluice.outbox(pool, { onError }).start()))
    await relayed()
    await transaction.query('COMMIT')
    await relayed()
    expect([await textsOf('open'), errors]).toEqual([
      [...Array.from({ length: 2500 }, (_, n) => String(n + 1)), 'slow'],
      [],
    ])
  })

  test('moves a message that the topic rejects aside, and reports it in its metrics', async () => {
    await sluice.createTopic('small', { messageBytesMax: 10 })
    await pool.query(
      "SELECT sluice.publish('small', value) FROM unnest(ARRAY['a', 'far too long', 'b']) AS value",
    )
    const outbox = sluice.outbox(pool, { onError })
    expect(await outbox.metrics()).toContain('sluice_outbox_oldest_age_seconds{topic="small"} ')
    await outbox.start()
    await relayed()
    expect([await textsOf('small'), errors.map(({ code }) => code)]).toEqual([
      ['a', 'b'],
      ['MESSAGE_TOO_LARGE'],
    ])
    expect(await column('SELECT reason FROM sluice.outbox_failed')).toEqual([
      expect.stringContaining('the limit is 10'),
    ])
    const metrics = (await outbox.metrics()).split('\n')
    expect(metrics).toEqual(
      expect.arrayContaining([
        'sluice_outbox_failed_messages 1',
        'sluice_outbox_published_messages_total{topic="small"} 2',
        'sluice_outbox_oldest_age_seconds{topic="small"} 0',
      ]),
    )
  })

  test('that is restored to an open round resends nothing, and one that is restored to an older round loses nothing', async () => {
    const restore = (name: string) =>
      pool.query(
        `DELETE FROM sluice.outbox_rounds; INSERT INTO sluice.outbox_rounds TABLE ${name}_rounds; INSERT INTO sluice.outbox OVERRIDING SYSTEM VALUE TABLE ${name}_rows`,
      )
    const relay = async () => {
      const outbox = sluice.outbox(pool, { onError })
      await outbox.start()
      await relayed()
      await outbox.stop()
    }
    await pool.query(`SELECT sluice.publish('restored', 'a')`)
    await pool.query(`SELECT sluice.outbox_claim('restored', gen_random_uuid(), NULL, true, NULL, '{}', 1000);
      CREATE TABLE dump_rounds AS TABLE sluice.outbox_rounds; CREATE TABLE dump_rows AS TABLE sluice.outbox`)
    await relay()
    await restore('dump')
    await relay()
    expect([await textsOf('restored'), errors]).toEqual([['a'], []])
    await pool.query("SELECT sluice.publish('restored', 'b')")
    await relay()
    await restore('dump')
    await pool.query("SELECT sluice.publish('restored', 'c')")
    await relay()
    expect([await textsOf('restored'), errors.map(({ code }) => code)]).toEqual([
      ['a', 'b', 'a', 'c'],
      ['SOURCE_BEHIND'],
    ])
  })

  test('reads each row of a backlog a few times, and not the whole table in each round', async () => {
    const count = 20_000
    await pool.query("SELECT sluice.publish('backlog', n::text) FROM generate_series(1, $1) AS n", [count])
    // The statistics are read in the session that collects them, and in the same transaction.
    const rowsRead = `SELECT seq_tup_read + idx_tup_fetch AS count FROM pg_stat_xact_user_tables WHERE relname = 'outbox'`
    const client = await connection()
    let readCount = 0
    let turn: Promise<unknown> = Promise.resolve()
    const query = (statement: string) =>
      (turn = turn.then(async () => {
        const [before, result, after] = (await client.query(
          `${rowsRead}; ${statement}; ${rowsRead}`,
        )) as unknown as pg.QueryResult<{ count: string }>[]
        readCount += Number(after!.rows[0]!.count) - Number(before!.rows[0]!.count)
        return result
      }))
    await sluice.outbox({ query, totalCount: 1 }, { onError }).start()
    await relayed()
    expect(errors).toEqual([])
    expect(readCount).toBeGreaterThanOrEqual(count)
    expect(readCount).toBeLessThan(count * 5)
  })

  test('creates a deleted topic again', async () => {
    await sluice.outbox(pool, { onError }).start()
    await pool.query("SELECT sluice.publish('again', 'a')")
    await relayed()
    await sluice.request('DELETE', '/topics/again')
    await pool.query("SELECT sluice.publish('again', 'b')")
    await relayed()
    expect(await textsOf('again')).toEqual(['b'])
  })
})

describe('the inbox', () => {
  const record = (message: Message, transaction: pg.PoolClient) =>
    transaction.query('INSERT INTO effects VALUES ($1, $2)', [message.topic, message.text])
  const rowsOf = (group: string) =>
    column('SELECT offsets::text FROM sluice.inbox WHERE group_name = $1 ORDER BY inbox.offsets', group)
  const replay = async (topic: string) => {
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic,
      group: topic,
      ack: 'each',
    })
    await sluice.request('POST', '/consumer/seek', { topic, consumer_id, to: 'earliest' })
  }

  test('merges its rows around a dead letter, applies the redriven one, and skips a replay', async () => {
    await sluice.publishAll(
      'gaps',
      Array.from({ length: 50 }, (_, value) => ({ value })),
    )
    let isBroken = true
    void sluice.work(
      'gaps',
      { group: 'gaps', database: pool, concurrency: 4, maxDeliveries: 1, onError },
      async (message, transaction: pg.PoolClient) => {
        await record(message, transaction)
        if (isBroken && message.offset === 20) throw new Error('broken')
      },
    )
    await drained('gaps')
    await eventually(async () => expect(await rowsOf('gaps')).toEqual(['[0,20)', '[21,50)']), WAIT_MS)
    isBroken = false
    await sluice.request('POST', '/topics/gaps.dead/redrive', {})
    await eventually(async () => expect(await rowsOf('gaps')).toEqual(['[0,50)']), WAIT_MS)
    await replay('gaps')
    await drained('gaps')
    expect(await effectsOf('gaps')).toHaveLength(50)
  })

  test.each<[string, (message: Message, transaction: pg.PoolClient) => unknown]>([
    [
      'swallows-an-error',
      (_message, transaction) => transaction.query('SELECT 1 / 0').catch(() => undefined),
    ],
    ['rolls-back', (_message, transaction) => transaction.query('ROLLBACK')],
    [
      'acks-and-throws',
      (message) => {
        message.ack()
        throw new Error('late')
      },
    ],
    ['nacks', (message) => message.nack()],
    [
      'loses-its-connection',
      (_message, transaction) =>
        transaction.query('SELECT pg_terminate_backend(pg_backend_pid())').catch(() => undefined),
    ],
  ])('retries a message whose handler %s', async (topic, misbehave) => {
    await sluice.publish(topic, 'once')
    const attempts: number[] = []
    void sluice.work(
      topic,
      { group: topic, database: pool, onError },
      async (message, transaction: pg.PoolClient) => {
        await record(message, transaction)
        if (attempts.push(message.deliveryCount) === 1) await misbehave(message, transaction)
      },
    )
    await drained(topic)
    expect([await effectsOf(topic), attempts]).toEqual([['once'], [1, 2]])
  })

  test.each<[string, (transaction: pg.PoolClient) => Promise<unknown>]>([
    ['hangs', () => new Promise(() => undefined)],
    ['runs-a-slow-query', (transaction) => transaction.query('SELECT pg_sleep(4)')],
  ])('times out a handler that %s, without using up other attempts or connections', async (topic, stall) => {
    const own = new pg.Pool({ connectionString: databaseUrl, max: 1 })
    closers.add('pool', () => own.end())
    for (const text of ['a', 'b', 'c']) await sluice.publish(topic, text)
    const options = { group: topic, database: own, handlerTimeoutMs: 2000, maxDeliveries: 2, onError }
    void sluice.work(topic, options, async (message, transaction: pg.PoolClient) => {
      await record(message, transaction)
      if (message.text === 'a' && message.deliveryCount === 1) await stall(transaction)
    })
    await drained(topic)
    expect([await effectsOf(topic), errors.map(({ code }) => code)]).toEqual([
      ['a', 'b', 'c'],
      ['HANDLER_TIMEOUT'],
    ])
  })

  test('uses up no attempt while its database is down', async () => {
    const own = new pg.Pool({ connectionString: databaseUrl, maxUses: 1 })
    closers.add('pool', () => own.end())
    const allow = (isAllowed: boolean) =>
      inDatabase(cluster.postgresUrl, (client) =>
        client.query(`ALTER DATABASE app ALLOW_CONNECTIONS ${isAllowed}`),
      )
    void sluice.work('outage', { group: 'outage', database: own, maxDeliveries: 1, onError }, record)
    await drained('outage')
    await allow(false)
    await sluice.publish('outage', 'once')
    await eventually(() => expect(errors).toHaveLength(1), WAIT_MS)
    await allow(true)
    await drained('outage')
    expect(await effectsOf('outage')).toEqual(['once'])
  })

  test('is separate for each group and for a topic that is created again', async () => {
    for (const round of [1, 2]) {
      const stop = new AbortController()
      const workers = ['g1', 'g2'].map((group) =>
        sluice.work('reborn', { group, database: pool, signal: stop.signal }, record),
      )
      await Promise.all([drained('g1'), drained('g2')])
      await sluice.publish('reborn', String(round))
      await Promise.all([drained('g1'), drained('g2')])
      stop.abort()
      await Promise.all(workers)
      await sluice.request('DELETE', '/topics/reborn')
    }
    expect(await effectsOf('reborn')).toEqual(['1', '1', '2', '2'])
  })

  test('stops the worker if an offset stands for another message, and its advice resolves that', async () => {
    await sluice.publish('mismatch', 'once')
    const work = () => sluice.work('mismatch', { group: 'mismatch', database: pool }, record)
    const ended = work().catch((error: unknown) => error as SluiceError)
    await drained('mismatch')
    await pool.query(
      "UPDATE sluice.inbox SET log_epoch = NULL, timestamps = '[1,2)' WHERE group_name = 'mismatch'",
    )
    await replay('mismatch')
    const { code, message } = (await ended)!
    expect(code).toBe('INBOX_MISMATCH')
    await pool.query(message.slice(message.indexOf('DELETE')))
    void work()
    await drained('mismatch')
    expect(await effectsOf('mismatch')).toEqual(['once', 'once'])
  })
})

test('the time that a job waits in the outbox counts towards its expiry', async () => {
  const transaction = await connection()
  await transaction.query('BEGIN')
  await sluice.publish('expiring', 'waited', { transaction, expiresInMs: 1, dedupKey: 'one' })
  await sluice.publish('expiring', 'dated', { transaction, expiresAt: new Date('2001-01-01') })
  await transaction.query("SELECT sluice.expire('expiring', sluice.publish('expiring', 'sql'), '1 hour')")
  await transaction.query('COMMIT')
  await pool.query(
    `UPDATE sluice.outbox SET headers = jsonb_set(headers, '{sluice.expiry,expires_in_ms}', '60000') WHERE value = 'waited'`,
  )
  const stop = new AbortController()
  const started: string[] = []
  await sluice.outbox(pool, { onError }).start()
  const working = sluice.work('expiring', { signal: stop.signal }, ({ text }) => void started.push(text))
  await eventually(async () => expect(await textsOf('expiring.dead')).toEqual(['waited', 'dated']), WAIT_MS)
  await eventually(() => expect(started).toEqual(['sql']), WAIT_MS)
  stop.abort()
  await working
  await expect(pool.query("SELECT sluice.expire('expiring', 0, '1 hour')")).rejects.toThrow('has no row 0')
})

test('a relay of 0.6.0 sets aside a row that expires, instead of dropping its deadline', async () => {
  const released = (await import(
    path.join(releasedBuild('0.6.0').root, 'libs/client/dist/index.js')
  )) as typeof Client
  const old = new released.Sluice(url)
  closers.add('old client', () => old.close())
  await pool.query(`SELECT sluice.expire('old-relay', sluice.publish('old-relay', 'dated'), '1 hour');
    SELECT sluice.publish('old-relay', 'plain')`)
  await old.outbox(pool, { onError }).start()
  await eventually(async () => expect(await textsOf('old-relay')).toEqual(['plain']), WAIT_MS)
  expect(await column("DELETE FROM sluice.outbox_failed WHERE topic = 'old-relay' RETURNING value")).toEqual([
    Buffer.from('dated'),
  ])
})

describe("a job's options", () => {
  const insert = (topic: string, options: unknown) =>
    pool.query(
      "SELECT sluice.set_options($1, sluice.publish($1, 'sql', deliver_at => now() + '2 hours'), $2)",
      [topic, JSON.stringify(options)],
    )
  const delayedIn = async (topic: string) =>
    (await sluice.request('GET', `/topics/${topic}/scheduled`))['messages']

  test('are relayed from the library, which needs no new function, and from SQL', async () => {
    const fields = { priority: -3, max_deliveries: 2, retry_backoff: 'fixed', retry_jitter: false }
    const options = { priority: -3, maxDeliveries: 2, retryBackoff: 'fixed', retryJitter: false } as const
    const transaction = await connection()
    await transaction.query('BEGIN; ALTER FUNCTION sluice.set_options RENAME TO hidden')
    await sluice.publish('own', 'a', {
      transaction,
      ...options,
      delayMs: 3_600_000,
      expiresInMs: 5000,
      dedupKey: 'a',
    })
    await transaction.query('ALTER FUNCTION sluice.hidden RENAME TO set_options; COMMIT')
    await insert('own', { priority: 9, retry_delay_ms: 1 })
    const row = "FROM sluice.outbox WHERE topic = 'own' AND value = 'sql'"
    await pool.query(`SELECT sluice.set_options(topic, id, $1) ${row}`, [fields])
    expect(await column(`SELECT headers ${row}`)).toEqual([
      { 'sluice.priority.-3': null, 'sluice.options': { ...fields, priority: undefined } },
    ])
    await sluice.outbox(pool, { onError }).start()
    await relayed()
    expect(await delayedIn('own')).toMatchObject([{ ...fields, expires_in_ms: 5000, dedup_key: 'a' }, fields])
  })

  test.each([
    [{ priority: '1' }, 'priority must be an integer'],
    [{ priority: 1.5 }, 'priority must be an integer'],
    [{ priority: 1, max_deliveries: 101 }, 'from 1 to 100, not 101'],
    [{ retry_backoff: true }, 'fixed or exponential'],
    [{ attempts: 1 }, "unknown option 'attempts'"],
    [null, 'must be a JSON object'],
  ])('are rejected in SQL if they are %j', async (options, problem) => {
    await expect(insert('invalid', options)).rejects.toThrow(problem)
  })
})
