import { once } from 'node:events'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { DATABASE_SCHEMA, type Published, Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { LIST_OFFSETS } from '@sluice/kafka-protocol'
import { makeTemporaryFolder, startPostgres } from '@sluice/postgres'
import pg from 'pg'
import { sluice as command } from '../../src/harness/command.js'
import { WireClient } from '../../src/harness/kafka-wire-client.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { JOINING, smallBatches } from './small-batches.js'
import { describeUpgrade, HOUR_MS, type Scenario, WAIT_MS } from './upgrade-suite.js'

const FUTURE = Date.UTC(2200, 0)
const TIMESTAMPS = [1000, FUTURE, 3000, FUTURE + 5, 2000]
const MAX_TIMESTAMP = -3

interface Received {
  readonly message: string
  readonly ack_id: string
}

/** The client of the release, then of the upgraded cluster, and then of the restored one. */
let sluice: Sluice

async function join(group: string, deliveries_max: number) {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic: 'jobs',
    group,
    ack: 'each',
    deliveries_max,
  })
  const send = (route: string, body: object) =>
    sluice.request('POST', `/consumer/${route}`, { consumer_id, topic: 'jobs', ...body })
  /** Acknowledges the available messages, or nacks those in `failing`, and returns their texts. */
  return async (failing: readonly string[] = [], nack: object = {}): Promise<string[]> => {
    const messages = (await send('consume', { max_messages: 10 }))['messages'] as readonly Received[]
    for (const { message, ack_id } of messages)
      await (failing.includes(message)
        ? send('nack', { ack_ids: [ack_id], ...nack })
        : send('ack', { ack_ids: [ack_id] }))
    return messages.map(({ message }) => message)
  }
}

/** Handles two jobs in fair order. */
async function takeTurns(): Promise<string[]> {
  const texts: string[] = []
  const stop = new AbortController()
  await sluice.work(
    'tenants',
    { order: 'fair', concurrency: 2, prefetch: false, signal: stop.signal },
    async ({ text }) => {
      if (texts.push(text) === 2) stop.abort()
      else await once(stop.signal, 'abort')
    },
  )
  return texts
}

function stores(topic: string, texts: readonly string[]): Promise<void> {
  return eventually(async () => {
    const messages = (await sluice.request('GET', `/topics/${topic}/messages`))[
      'messages'
    ] as readonly Received[]
    expect(messages.map(({ message }) => message)).toEqual(texts)
  }, WAIT_MS)
}

/** Leaves jobs that completed, failed and were cancelled, and one that waits. The first one's message is deleted. */
async function endJobs(): Promise<readonly Published[]> {
  await sluice.createTopic('reports', { partitions: 1, retentionAckedMs: 100 })
  const receipts = []
  for (const text of ['completed', 'failed', 'waiting', 'cancelled'])
    receipts.push(await sluice.publish('reports', text))
  const terms = { topic: 'reports', group: 'workers', ack: 'each', deliveries_max: 1 }
  const { consumer_id } = await sluice.request('POST', '/consumer/register', terms)
  const send = (route: string, body: object) =>
    sluice.request('POST', `/consumer/${route}`, { consumer_id, topic: 'reports', ...body })
  const next = async () => ((await send('consume', { max_messages: 1 }))['messages'] as Received[])[0]!.ack_id
  const first = await next()
  await send('ack', { ack_ids: [first], results: { [first]: { pages: 7 } } })
  await send('nack', { ack_ids: [await next()] })
  await expect(sluice.job(receipts[1]!).result()).rejects.toMatchObject({ code: 'JOB_FAILED' })
  await sluice.job(receipts[3]!).cancel()
  await stores('reports', ['failed', 'waiting', 'cancelled'])
  return receipts
}

function statesOf(receipts: readonly Published[], group: string): Promise<readonly string[]> {
  return Promise.all(receipts.map(async (receipt) => (await sluice.job(receipt, { group }).status()).state))
}

function findsByTime(kafkaAddresses: readonly string[]): Promise<void> {
  const searchAt = async (address: string): Promise<readonly number[]> => {
    const client = await WireClient.open(address)
    const searches = [0, 1001, FUTURE, FUTURE + 1, MAX_TIMESTAMP].map(async (timestamp) => {
      const topics = [{ name: 'dated', partitions: [{ timestamp }] }]
      return (await client.send(LIST_OFFSETS, 7, { topics })).topics[0]!.partitions[0]!.offset
    })
    return Promise.all(searches).finally(() => client.socket.destroy())
  }
  return eventually(
    async () => expect(await Promise.all(kafkaAddresses.map(searchAt))).toContainEqual([0, 1, 1, 3, 3]),
    WAIT_MS,
  )
}

const timestamps: Scenario = async ({ cluster, sluice: old }) => {
  for (const timestamp of TIMESTAMPS) await old.publish('dated', 'v', { timestamp })
  await eventually(async () => {
    for (const id of [1, 2, 3])
      expect(await cluster.query(id, "SELECT 1 FROM messages WHERE topic = 'dated'")).toHaveLength(
        TIMESTAMPS.length,
      )
  }, WAIT_MS)

  return ({ kafkaAddresses }) => findsByTime(kafkaAddresses)
}

/** Kills a broker, and so must be the last scenario. */
const queue: Scenario = async (old) => {
  sluice = old.sluice
  const jobs = ['done', 'discarded', 'redriven', 'expired', 'retried', 'last']
  const receipts = await Promise.all(jobs.map((value) => sluice.publish('jobs', value)))
  const [mail, audit] = [await join('mail', 1), await join('audit', 5)]
  await mail(jobs.slice(1, 4))
  await audit(['retried'], { delay_ms: HOUR_MS })
  await stores('jobs.dead', jobs.slice(1, 4))
  await sluice.createTopic('unique', { dedupWindowMs: HOUR_MS })
  await sluice.publish('unique', 'old', { dedupKey: 'old' })
  await sluice.schedule('unique', 'leap', { cron: '0 0 29 2 *' }, 'tick')
  await sluice.publishAll(
    'tenants',
    ['a1', 'a2', 'a3', 'a4', 'b1', 'b2'].map((value) => ({ value, key: value.charAt(0) })),
  )

  return async (upgraded) => {
    const { cluster, url, env, closers } = upgraded
    sluice = upgraded.sluice
    const publishUnique = (dedupKey = 'new') =>
      sluice.publish('unique', dedupKey, { dedupKey, dedupUntil: 'finished' })
    const defaults = { default_retention: { retention_acked_ms: 5000 } }
    await sluice.request('PATCH', '/settings', defaults)
    for (const key of ['old', 'new']) await publishUnique(key)
    await sluice.runSchedule('unique', 'leap')
    // The release stored no outcomes, but a dead letter shows that its job has failed.
    const states = ['unknown', 'failed', 'failed', 'failed', 'unknown', 'unknown']
    await eventually(async () => expect(await statesOf(receipts, 'mail')).toEqual(states), WAIT_MS)
    expect(await statesOf(receipts.slice(4), 'audit')).toEqual(['retrying', 'unknown'])
    const reports = await endJobs()
    expect(await takeTurns()).toEqual(['a1', 'b1'])
    await sluice.alterTopic('jobs', { retentionAckedMs: 100 })
    await stores('jobs', jobs.slice(1))

    const leader = await eventually(
      async () => (await cluster.led()).find(({ name }) => name === 'jobs.1')!.brokerId,
      WAIT_MS,
    )
    await cluster.broker(leader).stop('SIGKILL')
    await stores('jobs.dead', jobs.slice(1, 4))
    await sluice.request('POST', '/topics/jobs.dead/discard', { offset: 0 })
    await stores('jobs', jobs.slice(2))

    const backup = path.join(cluster.dataDirectory, 'backup')
    expect(await command(['backup', '--url', url, backup], cluster.dataDirectory)).toMatchObject({ code: 0 })
    const restored = await LocalCluster.start({ single: true, backup, env })
    closers.add('restored cluster', () => restored.destroy())
    sluice = new Sluice(`http://127.0.0.1:${restored.port}`)
    closers.add('restored client', () => sluice.close())
    await publishUnique()
    await stores('unique', ['old', 'new', 'tick'])
    await findsByTime(restored.kafkaBrokers)
    expect(await takeTurns()).toEqual(['a2', 'b2'])
    expect(await sluice.request('GET', '/settings')).toMatchObject(defaults)
    expect(await sluice.describeTopic('jobs')).toMatchObject({ retentionAckedMs: 100 })
    expect(await sluice.request('POST', '/topics/jobs.dead/redrive', { offset: 1 })).toMatchObject({
      moved: 1,
      republished: 0,
    })
    expect([await mail(), await audit()]).toEqual([['redriven'], []])
    expect(await statesOf(receipts.slice(1, 4), 'mail')).toEqual(['unknown', 'completed', 'failed'])
    expect(await statesOf(reports, 'workers')).toEqual(['completed', 'failed', 'waiting', 'cancelled'])
    expect(await sluice.job(reports[0]!).result()).toEqual({ pages: 7 })
    await stores('jobs', jobs.slice(3))
    await sluice.alterTopic('jobs.dead', { retentionMs: 1 })
    await stores('jobs', ['retried', 'last'])
  }
}

describeUpgrade('0.4.0', JOINING, {
  'its small batches are joined, and transactions and filters work on their topic': smallBatches,
  'its messages are found by time': timestamps,
  'its queue deletes only finished jobs, also after a failover and a restore': queue,
})

test("an inbox recognises the messages of a log epoch that begins while its schema's upgrade waits", async () => {
  await using stack = new AsyncDisposableStack()
  const folder = makeTemporaryFolder('old-inbox')
  stack.defer(() => rmSync(folder, { recursive: true, force: true }))
  const server = await startPostgres({ dataDirectory: path.join(folder, 'data'), durable: false })
  stack.defer(() => server.stop())
  const pool = new pg.Pool({ connectionString: await server.createDatabase('app') }).on(
    'error',
    () => undefined,
  )
  stack.defer(() => pool.end())
  const select = async (text: string): Promise<unknown[]> =>
    (await pool.query<unknown[]>({ text: `SELECT ${text}`, rowMode: 'array' })).rows.flat()
  const newEpoch = () =>
    select('floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint * 1024 FROM pg_sleep(0.01)')
  const claim = ([epoch]: unknown[]) =>
    select(`sluice.inbox_claim_range(7, 0, ${String(epoch)}, '{1}', 'workers', 'jobs.1', NULL, NULL)`)
  const released = path.join(releasedBuild('0.4.0').root, 'libs/client/dist/index.js')
  await pool.query(((await import(released)) as { DATABASE_SCHEMA: string }).DATABASE_SCHEMA)

  const dump = stack.adopt(await pool.connect(), (client) => client.release(true))
  await dump.query('BEGIN; LOCK sluice.inbox IN ACCESS SHARE MODE')
  const upgrade = pool.query(DATABASE_SCHEMA)
  await eventually(
    async () => expect(await select('wait_event FROM pg_stat_activity')).toContain('PgSleep'),
    WAIT_MS,
  )
  const epoch = await newEpoch()
  expect(await select("sluice.inbox_claim(7, 0, 1, 'workers', 'jobs.1')")).toEqual(['new'])
  await Promise.all([dump.query('COMMIT'), upgrade])

  expect(await claim(epoch)).toEqual(['a'])
  expect(await claim(await newEpoch())).toEqual(['m'])
}, 120_000)
