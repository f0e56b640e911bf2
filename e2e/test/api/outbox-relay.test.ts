import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import {
  DATABASE_SCHEMA,
  type OutboxOptions,
  Sluice,
  type SluiceError,
  type SluiceOptions,
} from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import pg from 'pg'
import { CLI } from '../../src/harness/cli-program.js'
import { relaunch } from '../../src/harness/command.js'
import { inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { joinGroup } from '../simulated/api/group-member.js'

const WAIT = { timeoutMs: 90_000 }
const LATER = { delayMs: 3_600_000 }
const ANY = {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) },
} as const

let released: { DATABASE_SCHEMA: string }
let cluster: LocalCluster
let url: string
let databaseUrl: string
let pool: pg.Pool
let sluice: Sluice
let closers: Closers
let errors: SluiceError[]
let topic: string
let topicCount = 0

beforeAll(async () => {
  released = await import(path.join(releasedBuild('0.4.0').root, 'libs/client/dist/index.js'))
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  url = `http://127.0.0.1:${cluster.port}`
  await inDatabase(cluster.postgresUrl, (client) => client.query('CREATE DATABASE app'))
  databaseUrl = Object.assign(new URL(cluster.postgresUrl), { pathname: '/app' }).href
  pool = new pg.Pool({ connectionString: databaseUrl }).on('error', () => undefined)
  // Every test runs with logical replication.
  await pool.query('CREATE PUBLICATION everything FOR ALL TABLES')
})
afterAll(async () => {
  await pool.end()
  await cluster.destroy()
})
beforeEach(async () => {
  closers = new Closers()
  errors = []
  sluice = client()
  topic = `topic-${++topicCount}`
  await createSchema(DATABASE_SCHEMA)
  await sluice.createTopic(topic, { partitions: 3 })
})
afterEach(() => closers.closeAll())

async function createSchema(...scripts: string[]): Promise<void> {
  for (const script of ['DROP SCHEMA IF EXISTS sluice CASCADE', ...scripts]) await pool.query(script)
}

function client(address = url, options: SluiceOptions = {}): Sluice {
  const opened = new Sluice(address, options)
  closers.add('client', () => opened.close())
  return opened
}

async function startRelay(owner = sluice, options: OutboxOptions = {}) {
  const relay = owner.outbox(pool, { onError: (error) => errors.push(error as SluiceError), ...options })
  await relay.start()
  return relay
}

async function relayAll(owner = sluice, options: OutboxOptions = {}): Promise<void> {
  const relay = await startRelay(owner, options)
  await relay.drained(WAIT)
  await relay.stop()
}

/** The permanent errors that relays have reported. A slow machine can add retriable ones. */
const codes = () => [...new Set(errors.filter(({ retriable }) => !retriable).map(({ code }) => code))]

const transact = (body: (options: { transaction: object }) => Promise<unknown>, end = 'COMMIT') =>
  inDatabase(databaseUrl, async (transaction) => {
    await transaction.query('BEGIN')
    await body({ transaction })
    await transaction.query(end)
  })

/** Commits messages with keys, without keys and with delays, and returns their values. */
async function commit(prefix: string, count = 24, hasDedupKeys = false): Promise<string[]> {
  const messages = Array.from({ length: count }, (_, n) => ({
    value: `${prefix}-${100 + n}`,
    ...(n % 6 === 4 ? {} : n % 6 === 5 ? LATER : { key: `key-${n % 7}` }),
    ...(hasDedupKeys && { dedupKey: `${prefix}-${n}` }),
  }))
  await transact((options) => sluice.publishAll(topic, messages, options))
  return messages.map(({ value }) => value)
}

/** Returns the sorted values of the stored and waiting messages with a prefix, and checks the order of each key. */
async function stored(prefix = ''): Promise<string[]> {
  const { messages } = await sluice.request('GET', `/topics/${topic}/scheduled`)
  const values = (messages as { message: string }[]).map(({ message }) => message)
  const last = new Map<unknown, string>()
  for await (const { key, text } of sluice.subscribe(topic, { follow: false })) {
    values.push(text)
    if (key === undefined || !text.startsWith(prefix)) continue
    expect([last.get(key) ?? '', text].sort()[1]).toBe(text)
    last.set(key, text)
  }
  return values.filter((value) => value.startsWith(prefix)).sort()
}

/** Returns a function that puts the outbox back in its current state, as a failover to a lagging replica does. */
async function backUp(): Promise<() => Promise<unknown>> {
  await pool.query(
    'CREATE TABLE sluice.rounds AS TABLE sluice.outbox_rounds; CREATE TABLE sluice.rows AS TABLE sluice.outbox',
  )
  return () =>
    pool.query(`LOCK sluice.outbox_rounds IN EXCLUSIVE MODE; DELETE FROM sluice.outbox_rounds;
      INSERT INTO sluice.outbox_rounds TABLE sluice.rounds; INSERT INTO sluice.outbox OVERRIDING SYSTEM VALUE TABLE sluice.rows`)
}

interface Produce {
  readonly messages: readonly Record<string, unknown>[]
}
const produce = (body: Produce) => sluice.request('POST', '/producer/produce', body)

/**
 * Starts a proxy, and returns its URL. It reports the source positions that the database expects. A relay then notices a
 * restore only by a rejected round, as it does between two comparisons with the cluster.
 * @param statusOf returns the status of an HTML error page for a produce request, or `undefined` to forward it
 */
async function proxy(
  statusOf: (body: Produce) => number | undefined | Promise<number | undefined> = () => undefined,
): Promise<string> {
  const server = createServer((request, response) => {
    const forward = async () => {
      const body = await readText(request)
      if (request.method === 'GET' && request.url!.includes('/sources/')) {
        const { rows } = await pool.query(
          'SELECT key AS partition, value AS position FROM sluice.outbox_rounds, jsonb_each(positions) WHERE topic = $1',
          [topic],
        )
        return response.end(JSON.stringify({ status: 'success', partitions: rows }))
      }
      const status =
        request.url === '/producer/produce' ? await statusOf(JSON.parse(body) as Produce) : undefined
      if (status !== undefined) return response.writeHead(status).end('<html>Error</html>')
      const headers = { 'content-type': 'application/json' }
      const upstream = await fetch(url + request.url!, body === '' ? {} : { method: 'POST', headers, body })
      return response.writeHead(upstream.status, headers).end(await upstream.text())
    }
    forward().catch(() => response.destroy())
  }).listen(0, '127.0.0.1')
  closers.add('proxy', () => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
const smallProxy = () => proxy(({ messages }) => (messages.length > 5 ? 413 : undefined))

/** Leaves a round open, and returns the request that its stalled relay may still send. */
async function openRound(): Promise<Produce> {
  const sent = Promise.withResolvers<Produce>()
  const address = await proxy((body) => {
    sent.resolve(body)
    return 403
  })
  const relay = await startRelay(client(address), { onError: () => undefined })
  const body = await sent.promise
  await relay.stop()
  return Object.assign(body, { producer_id: await sluice.createProducer(topic) })
}

function spawnRelay(address: string, ...flags: string[]): () => Promise<void> {
  const killing = new AbortController()
  const args = [CLI, 'relay', '--url', address, '--database-url', databaseUrl, ...flags]
  const ended = relaunch({ args, env: process.env }, {}, killing.signal)
  const kill = async () => {
    killing.abort()
    await ended
  }
  closers.add('relay', kill)
  return kill
}

describe('after a restore', () => {
  test.each([
    { rounds: 1, isOpen: false, isProxied: false },
    { rounds: 1, isOpen: false, isProxied: true },
    { rounds: 3, isOpen: false, isProxied: true },
    { rounds: 3, isOpen: true, isProxied: false },
    { rounds: 1, isOpen: true, isProxied: true },
  ])(
    'of the database, running relays publish new messages once: %j',
    async ({ rounds, isOpen, isProxied }) => {
      await commit('old')
      await (isOpen ? openRound() : relayAll())
      const restore = await backUp()
      const owner = isProxied ? client(await proxy()) : sluice
      const [relay] = [await startRelay(owner), await startRelay(owner)]
      for (let round = 0; round < rounds; round++) {
        await commit(`lost-${round}`, 1)
        await relay.drained(WAIT)
      }
      await restore()
      const values = await commit('new')
      await relay.drained(WAIT)
      expect([await stored('new'), codes()]).toEqual([values, ['SOURCE_BEHIND']])
    },
  )

  test('of the database, a relay that is killed during the recovery duplicates nothing', async () => {
    await commit('old')
    await relayAll()
    const restore = await backUp()
    await commit('lost', 1)
    await relayAll()
    await restore()
    const values = await commit('new')
    const recovering = Promise.withResolvers<undefined>()
    let probeCount = 0
    const address = await proxy(({ messages }) => {
      if (messages.length > 1 || ++probeCount < 6) return undefined
      recovering.resolve(undefined)
      return 503
    })
    const kill = spawnRelay(address)
    await recovering.promise
    await kill()
    await relayAll()
    expect([await stored('new'), codes()]).toEqual([values, ['SOURCE_BEHIND']])
  })

  test('of the database to a time before the first round, the repeated message is reported', async () => {
    await commit('old', 1)
    const restore = await backUp()
    await relayAll()
    await restore()
    await relayAll()
    expect([await stored(), codes()]).toEqual([['old-100', 'old-100'], ['SOURCE_BEHIND']])
  })

  test('into another table, the copy leaves the source id to the original', async () => {
    await commit('old')
    await relayAll()
    await pool.query('CREATE TABLE public.dump AS TABLE sluice.outbox_rounds')
    await createSchema(DATABASE_SCHEMA, 'INSERT INTO sluice.outbox_rounds TABLE public.dump')
    const values = await commit('new')
    await relayAll()
    expect([await stored('new'), codes()]).toEqual([values, ['SOURCE_BEHIND']])
    expect((await sluice.request('GET', `/topics/${topic}/sources`))['sources']).toHaveLength(2)
  })

  test('of the cluster, the lost messages are reported once', async () => {
    await commit('old')
    await relayAll()
    await sluice.request('DELETE', `/topics/${topic}`)
    const values = await commit('new-1', 1)
    await relayAll()
    expect(codes()).toEqual(['SOURCE_AHEAD'])
    errors = []
    values.push(...(await commit('new-2')))
    await relayAll()
    expect([await stored(), codes()]).toEqual([values, []])
  })
})

describe('a round that is too large for a proxy', () => {
  test.each<[string, (message: Record<string, unknown>) => boolean]>([
    ['not at all', () => false],
    ['partly', (message) => 'deliver_at' in message],
    ['whole', () => true],
  ])('is split after another relay has sent it %s', async (_name, isSent) => {
    const values = await commit('a')
    const stalled = await openRound()
    const messages = stalled.messages.filter(isSent)
    if (messages.length > 0) await produce({ ...stalled, messages })
    const owner = client(await smallProxy())
    await Promise.all([relayAll(owner), relayAll(owner)])
    await Promise.allSettled([produce(stalled)])
    expect([await stored(), codes()]).toEqual([values, []])
  })

  test('is split without losing a row that shares its partition with a duplicate', async () => {
    for (const n of [0, 4, 5]) await sluice.publish(topic, `a-${100 + n}`, { dedupKey: `a-${n}` })
    const values = await commit('a', 24, true)
    const stalled = await openRound()
    await produce({ ...stalled, messages: stalled.messages.filter((message) => 'deliver_at' in message) })
    await relayAll(client(await smallProxy()))
    await Promise.allSettled([produce(stalled)])
    expect([await stored(), codes()]).toEqual([values, []])
  })

  test('loses only a row that is too large alone, which drained() reports', async () => {
    await pool.query("SELECT sluice.publish($1, repeat('x', 5000))", [topic])
    const values = await commit('a')
    await openRound()
    const relay = await startRelay(
      client(await proxy((body) => (JSON.stringify(body).length > 4000 ? 413 : undefined))),
    )
    await expect(relay.drained(WAIT)).rejects.toThrow('sluice.outbox_failed has rejected messages (1)')
    await eventually(
      async () => expect([await stored(), codes()]).toEqual([values, ['PAYLOAD_TOO_LARGE']]),
      WAIT.timeoutMs,
    )
  })
})

test('a failing relay gives way', async () => {
  await startRelay(client(await proxy(() => 403)))
  const values = await commit('a')
  await eventually(() => expect(codes()).toEqual(['NOT_SLUICE']), WAIT.timeoutMs)
  await expect(sluice.outbox(pool).drained({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'NOT_DRAINED' })
  await relayAll()
  expect(await stored()).toEqual(values)
})

test('a relay takes only the rows of its outbox and topics', async () => {
  const billing = client(url, { outbox: 'billing' })
  await transact((options) => billing.publish(topic, 'billing', options))
  await pool.query(
    "SELECT sluice.publish($1, 'default'), sluice.publish_to('mail', $1, 'mail'), sluice.publish_to('mail', 'other', '')",
    [topic],
  )
  await startRelay()
  await sluice.outbox(pool).drained(WAIT)
  expect(await stored()).toEqual(['default'])
  await relayAll(billing)
  expect(await stored()).toEqual(['billing', 'default'])
  spawnRelay(url, '--outbox', 'mail', '--topic', topic)
  await client(url, { outbox: 'mail' })
    .outbox(pool, { topics: [topic] })
    .drained(WAIT)
  expect([await stored(), codes()]).toEqual([['billing', 'default', 'mail'], []])
  expect((await pool.query('SELECT topic FROM sluice.outbox')).rows).toEqual([{ topic: 'mail/other' }])
})

test('cancellations commit in order with publishes', async () => {
  const typed = sluice.topic(topic, ANY)
  const delayed = (value: number, scheduleId: string) => ({ value, scheduleId, ...LATER })
  await typed.publishAll([delayed(1, 'kept'), delayed(2, 'sql')])
  await transact(async (options) => {
    await typed.publishAll([{ value: 3 }], options)
    await typed.cancel('kept', options)
  }, 'ROLLBACK')
  await transact(async (options) => {
    await typed.publishAll([delayed(4, 'a'), delayed(5, 'b')], options)
    for (const id of ['a', 'b', 'unknown']) await typed.cancel(id, options)
    await typed.publishAll([delayed(6, 'b')], options)
  })
  await pool.query("SELECT sluice.cancel($1, 'sql')", [topic])
  const stalled = await openRound()
  await relayAll()
  await typed.publishAll([delayed(7, 'a')])
  await produce(stalled)
  expect(await stored()).toEqual(['1', '6', '7'])
})

test('dedup keys apply across transactions, SQL and delays', async () => {
  await transact(async (options) => {
    await sluice.publish(topic, 'a', {
      ...options,
      dedupKey: 'a',
      dedupUntil: 'finished',
      headers: { h: 'v' },
    })
    await sluice.publish(topic, 'b', { ...options, dedupKey: 'b', ...LATER })
  })
  for (const keys of ['{a,b,c}', '{a,b}', '{c,d}']) {
    await pool.query("SELECT sluice.publish_unique($1, 'sql ' || k, k) FROM unnest($2::text[]) AS k", [
      topic,
      keys,
    ])
    await relayAll()
  }
  expect([await stored(), codes()]).toEqual([['a', 'b', 'sql c', 'sql d'], []])
  for (const invalid of ['NULL', "''", "'k', dedup_until => 'x'", "'k', dedup_group => 'g'"])
    await expect(pool.query(`SELECT sluice.publish_unique('t', 'v', ${invalid})`)).rejects.toThrow(
      'publish: dedup_',
    )
})

test('publishAll inserts a long iterable in order, and needs a transaction', async () => {
  const values = Array.from({ length: 1200 }, (_, n) => String(1000 + n))
  await transact(async (options) => {
    expect(
      await sluice.publishAll(
        topic,
        values.map((value) => ({ value, key: 'k' })),
        options,
      ),
    ).toBe(1200)
  })
  await inDatabase(databaseUrl, async (transaction) => {
    for (const tombstone of [false, true])
      await expect(
        sluice.publishAll(topic, [{ value: '', tombstone }], { transaction }),
      ).rejects.toMatchObject({
        code: 'NOT_IN_TRANSACTION',
      })
  })
  await relayAll()
  expect(await stored()).toEqual(values)
})

test('the schema of 0.4.0 is rejected with the name of the migration, after which its rows are published once', async () => {
  await createSchema(released.DATABASE_SCHEMA)
  const missing = { code: 'SCHEMA_MISSING', message: expect.stringContaining('sluice outbox sql') }
  await expect(startRelay()).rejects.toMatchObject(missing)
  await expect(transact((options) => sluice.publish(topic, 'new', options))).rejects.toMatchObject(missing)
  await expect(sluice.work(topic, { database: pool }, () => undefined)).rejects.toMatchObject(missing)
  await pool.query("SELECT sluice.publish($1, 'a')", [topic])
  await pool.query('SELECT sluice.outbox_next($1, gen_random_uuid(), NULL, true)', [topic])
  await pool.query("SELECT sluice.publish($1, 'b')", [topic])
  await expect(startRelay()).rejects.toMatchObject(missing)
  await pool.query(DATABASE_SCHEMA)
  await transact((options) => sluice.publish(topic, 'c', options))
  await pool.query(released.DATABASE_SCHEMA)
  for (const call of ['outbox_next(topic, relay, token, true)', 'outbox_restart(topic, token)'])
    await expect(pool.query(`SELECT sluice.${call} FROM sluice.outbox_rounds`)).rejects.toThrow(
      '0.4.0 cannot use',
    )
  await relayAll()
  expect([await stored(), codes()]).toEqual([['a', 'b', 'c'], []])
})

test('a relay that was declared with await using stops at the end of its scope', async () => {
  {
    await using relay = await startRelay()
    await commit('a', 1)
    await relay.drained(WAIT)
  }
  await commit('b', 1)
  await expect(sluice.outbox(pool).drained({ timeoutMs: 1000 })).rejects.toMatchObject({
    code: 'NOT_DRAINED',
  })
  expect(await stored()).toEqual(['a-100'])
})

test('a relay whose pool shares a connection with a transaction publishes no uncommitted row', async () => {
  await transact(async ({ transaction }) => {
    await sluice.publish(topic, 'uncommitted', { transaction })
    const query = (statement: string) => (transaction as pg.Client).query(statement)
    const failed = Promise.withResolvers<unknown>()
    const relay = sluice.outbox({ query, totalCount: 1 }, { onError: (error) => failed.resolve(error) })
    await relay.start()
    expect(String(await failed.promise)).toContain('shares its connection')
    await relay.stop()
  }, 'ROLLBACK')
  expect(await stored()).toEqual([])
})

test("a row with dedupUntil: 'removed' is a duplicate until its job is discarded", async () => {
  const publish = async (value: string): Promise<void> => {
    await pool.query(
      "SELECT sluice.publish_unique($1, $2::text, 'k', dedup_until => 'removed', dedup_group => 'workers')",
      [topic, value],
    )
    await relayAll()
  }
  await publish('first')
  const group = await joinGroup(sluice, topic)
  await group.drain()
  await publish('duplicate')
  await sluice.job({ topic, dedupKey: 'k' }).discard({ states: ['completed'] })
  await publish('second')
  expect([await stored(), codes()]).toEqual([['first', 'second'], []])
})
