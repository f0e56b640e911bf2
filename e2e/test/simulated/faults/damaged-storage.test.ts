import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { SimulatedBackups } from '../../../src/simulation/simulated-backups.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { sluice as command } from '../command.js'
import { TransactionClients } from '../kafka/transaction-clients.js'
import { valuesOf } from '../api/queries.js'
import { cluster, sluice as client, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 10_000
const COUNT = 30
const TEXTS = Array.from({ length: COUNT }, (_, i) => `order ${i}`)
/** Consumers read from the database, and only the tests that want the scrub get it. */
const ENV = { BROKER_RECENT_BYTES: '0', BROKER_REPLICA_SCRUB_MS: '3600000' }

let groupId: number
let leader: SimulatedBroker
let followers: SimulatedBroker[]

const startCluster = useClusterPerTest()

async function start({ brokers = 3, env = {} } = {}): Promise<void> {
  await startCluster({ brokers, env: { ...ENV, ...env } })
  await client.createTopic('orders', { partitions: 1 })
  for (const text of TEXTS) await client.publish('orders', text)
  await untilStored(TEXTS)
  const { id } = await cluster.leaderOf('orders.1')
  leader = cluster.simulated.brokers[id - 1]!
  followers = cluster.simulated.brokers.filter((broker) => broker !== leader)
  groupId = leader.database.partitions().find(({ topic }) => topic === 'orders')!.groupId
}

function storedOn({ id }: SimulatedBroker): string {
  return (cluster.storedMessages(id, 'orders').get('orders.1') ?? []).map(({ value }) => value).join()
}

function untilStored(texts: readonly string[], limitMs = LIMIT_MS): Promise<unknown> {
  return until(() => cluster.simulated.brokers.every((broker) => storedOn(broker) === texts.join()), limitMs)
}

const consumed = () => valuesOf('orders')

async function worked(count: number): Promise<string[]> {
  const texts: string[] = []
  const done = new AbortController()
  const working = client.work('orders', { signal: done.signal }, ({ text }) => void texts.push(text))
  await until(() => texts.length >= count, LIMIT_MS).finally(() => done.abort())
  await working
  return texts
}

async function fetchedByKafka(): Promise<string[]> {
  const clients = new TransactionClients(cluster)
  return clients.committed({ topic: 'orders', index: 0 }).finally(() => clients.close())
}

function verify(...flags: string[]): ReturnType<typeof command> {
  const addresses = cluster.simulated.brokers.map(({ url }) => new URL(url).host)
  return command(['verify', '--topic', 'orders', ...flags, '--broker', ...addresses], cluster)
}

async function untilReported({ id }: SimulatedBroker, severity: string, detail: RegExp): Promise<void> {
  let problems: Record<string, unknown>[] = []
  await until(
    async () => {
      problems = (await cluster.api.must('GET', '/overview'))['problems'] as typeof problems
      return problems.some(
        (one) =>
          one['kind'] === 'storage_damaged' &&
          one['broker_id'] === id &&
          one['severity'] === severity &&
          detail.test(String(one['detail'])),
      )
    },
    LIMIT_MS,
    () => JSON.stringify(problems),
  )
}

test.each([
  ['page', 'the library', consumed],
  ['bytes', 'a worker', () => worked(COUNT)],
  ['missing', 'a Kafka client', fetchedByKafka],
] as const)(
  'with %s damage on the leader, %s is served before the repair, beside a hung database',
  async (kind, _name, read) => {
    await start()
    leader.database.damage({ kind, groupId, offset: 10, batchCount: 3 })
    // No repair can write.
    leader.database.isFull = true
    followers[0]!.database.latencyMs = 100 * LIMIT_MS
    const startedMs = performance.now()
    expect(await read()).toEqual(TEXTS)
    expect(performance.now() - startedMs).toBeLessThan(LIMIT_MS)
    followers[0]!.database.latencyMs = 0
    leader.database.isFull = false
    await untilStored(TEXTS)
    await untilReported(leader, 'warning', /were repaired/)
  },
)

test('a broker starts and rejoins although its newest batches, its state and its metadata are damaged', async () => {
  await start()
  await cluster.whileDown(leader, async () => {
    leader.database.damage({ kind: 'page', groupId, offset: COUNT - 2, batchCount: 2 })
    leader.database.damage({ kind: 'state', groupId })
    leader.database.damage({ kind: 'metadata' })
    await client.publish('orders', 'later')
  })
  await untilStored([...TEXTS, 'later'])
  await until(() => leader.isReady(), LIMIT_MS)
  expect(await consumed()).toEqual([...TEXTS, 'later'])
  await untilReported(leader, 'warning', /were repaired/)
})

test('a starting broker finds the batches that have vanished, without any consumer', async () => {
  await start()
  await cluster.whileDown(leader, async () => {
    leader.database.damage({ kind: 'missing', groupId, offset: 0, batchCount: 3 })
    leader.database.damage({ kind: 'missing', groupId, offset: COUNT - 2, batchCount: 2 })
    await client.createTopic('later')
  })
  await untilStored(TEXTS)
  await until(() => leader.isReady(), LIMIT_MS)
  await untilReported(leader, 'warning', /were repaired/)
})

test.each(['repaired', 'skipped'])(
  'a publish that may be a retry of unreadable messages is rejected until they are %s',
  async (end) => {
    await start({ brokers: 1 })
    const publish = () => client.publish('orders', 'once', { id: 'once' })
    await publish()
    await untilStored([...TEXTS, 'once'])
    await cluster.whileDown(leader, () => {
      leader.database.damage({ kind: 'page', groupId, offset: COUNT })
      return Promise.resolve()
    })
    await expect(publish()).rejects.toMatchObject({
      code: 'STORAGE_FAILED',
      message: expect.stringContaining('recent messages of orders.1 are damaged'),
    })
    if (end === 'repaired') leader.database.damage({ kind: 'recovery' })
    await verify('--skip-lost')
    await publish()
    expect(await consumed()).toEqual([...TEXTS, 'once'])
  },
)

test('lost messages stop publishing only until their idempotency keys would have expired', async () => {
  await start({ brokers: 1 })
  await delay(8 * 60_000)
  await client.publish('orders', 'later', { id: 'later' })
  await untilStored([...TEXTS, 'later'])
  await cluster.whileDown(leader, () => {
    leader.database.damage({ kind: 'missing', groupId, offset: 10 })
    return Promise.resolve()
  })
  expect(await client.publish('orders', 'later', { id: 'later' })).toMatchObject({ offset: COUNT })
  await expect(client.publish('orders', 'new')).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
  await delay(2 * 60_000)
  expect(await client.publish('orders', 'new')).toMatchObject({ offset: COUNT + 1 })
})

test('a running leader replaces its damaged state and metadata', async () => {
  await start()
  leader.database.damage({ kind: 'state', groupId })
  leader.database.damage({ kind: 'metadata' })
  await client.publish('orders', 'later')
  expect(await consumed()).toEqual([...TEXTS, 'later'])
  await untilStored([...TEXTS, 'later'])
  expect(await leader.database.stores().metadata.load()).toBeDefined()
})

test.each(['page', 'bytes', 'missing'] as const)(
  'verify repairs the same %s damage on both followers from the only intact replica',
  async (kind) => {
    await start()
    for (const { database } of followers) database.damage({ kind, groupId, offset: 10 })
    const { code, output } = await verify()
    expect(output).toContain(`repaired on broker ${followers.map(({ id }) => id).join(', ')}\n`)
    expect(code).toBe(1)
    expect(cluster.simulated.brokers.map(storedOn)).toEqual(Array(3).fill(TEXTS.join()))
    expect((await verify()).code).toBe(0)
  },
)

test('the scrub repairs replicas that are each damaged at other offsets', async () => {
  await start({ env: { BROKER_REPLICA_SCRUB_MS: '5000' } })
  leader.database.damage({ kind: 'missing', groupId, offset: 5, batchCount: 10 })
  followers[0]!.database.damage({ kind: 'page', groupId, offset: 0, batchCount: 10 })
  followers[1]!.database.damage({ kind: 'bytes', groupId, offset: 10, batchCount: 20 })
  await untilStored(TEXTS, 3 * LIMIT_MS)
  expect((await verify()).code).toBe(0)
  await untilReported(followers[0]!, 'warning', /were repaired/)
})

test.each([
  [1, 'page'],
  [3, 'bytes'],
] as const)(
  'with %i brokers and no intact copy after %s damage, the error names the offsets and a remedy that works',
  async (brokers, kind) => {
    await start({ brokers })
    leader.database.damage({ kind, groupId, offset: 10, batchCount: 3 })
    for (const { database } of followers) database.damage({ kind, groupId, offset: 10, batchCount: 3 })
    await expect(consumed()).rejects.toMatchObject({
      code: 'MESSAGES_DAMAGED',
      message: expect.stringMatching(
        /offsets 10 to 12 of orders\.1 .*"sluice verify --topic orders --skip-lost"/,
      ),
    })
    await untilReported(leader, 'error', /Offsets 10 to 12 of orders\.1/)
    expect((await verify()).output).toContain('10 to 12 LOST')

    expect((await verify('--skip-lost')).output).toContain('10 to 12 skipped')
    const rest = TEXTS.toSpliced(10, 3)
    expect(await consumed()).toEqual(rest)
    expect(await worked(rest.length)).toEqual(rest)
    expect(await fetchedByKafka()).toEqual(rest)
    expect((await verify()).code).toBe(0)
    await untilReported(leader, 'warning', /were skipped/)
  },
)

test('nothing is skipped while a replica that may be intact is down', async () => {
  await start()
  for (const { database } of [leader, followers[0]!]) database.damage({ kind: 'page', groupId, offset: 10 })
  await cluster.whileDown(followers[1]!, async () => {
    await delay(LIMIT_MS)
    expect((await verify('--skip-lost')).output).toMatch(/10 to 10 DAMAGED: broker \d could not send them/)
  })
  await untilStored(TEXTS)
})

test.each([1, 3])('messages return after all %i brokers could not read them', async (brokers) => {
  await start({ brokers })
  const all = cluster.simulated.brokers
  for (const { database } of all) database.damage({ kind: 'page', groupId, offset: 10, batchCount: 3 })
  await expect(consumed()).rejects.toMatchObject({ code: 'MESSAGES_DAMAGED' })
  for (const { database } of all) database.damage({ kind: 'recovery' })
  await untilStored(TEXTS)
  expect(await consumed()).toEqual(TEXTS)
})

test("nothing is skipped that a follower's quarantined table has again", async () => {
  await start()
  for (const { database } of cluster.simulated.brokers) database.damage({ kind: 'page', groupId, offset: 10 })
  await expect(consumed()).rejects.toMatchObject({ code: 'MESSAGES_DAMAGED' })
  await delay(3 * LIMIT_MS)
  followers[0]!.database.damage({ kind: 'recovery' })
  expect((await verify('--skip-lost')).output).not.toContain('skipped')
  await untilStored(TEXTS)
})

test('an incomplete backup has the readable messages, names the others, and gives nothing up', async () => {
  await start({ brokers: 1 })
  const backups = new SimulatedBackups(currentWorld(), cluster.simulated)
  leader.database.damage({ kind: 'page', groupId, offset: 10, batchCount: 3 })
  await expect(backups.take()).rejects.toThrow('--allow-incomplete')
  const [first, second] = ['/simulated/backups/first', '/simulated/backups/second']
  const output = expect.stringContaining('orders.1: messages at offsets 10 to 12')
  expect(await command(['backup', first, '--allow-incomplete'], cluster)).toEqual({ code: 2, output })
  expect(await command(['restore', first, '--check'], cluster)).toEqual({ code: 2, output })
  expect(await command(['restore', first], cluster)).toEqual({ code: 1, output })

  leader.database.damage({ kind: 'recovery' })
  expect(
    await command(['backup', second, '--allow-incomplete', '--incremental', first], cluster),
  ).toMatchObject({ code: 0 })
  await backups.restore(second)
  expect(await consumed()).toEqual(TEXTS)
  await backups.restore(first)
  expect(await worked(COUNT - 3)).toEqual(TEXTS.toSpliced(10, 3))
})
