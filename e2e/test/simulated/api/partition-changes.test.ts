import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { readAll } from '../../../src/workload/background-load.js'
import { GroupClients } from '../../kafka/group-clients.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 120_000
const NEEDS_FORCE = { code: 'PARTITION_LIMIT', field: 'force' }

const start = useClusterPerTest({
  brokers: 1,
  env: { SLUICE_CLOSED_PARTITION_GRACE_MS: '1000', SLUICE_PARTITION_MESSAGES_MAX: '50' },
})

const topicOf = (name: string) => sluice.request('GET', `/topics/${name}`)
const countOf = async (name: string) => ((await topicOf(name))['partitions'] as string[]).length
const patch = async (name: string, body: object) =>
  (await cluster.api.raw('PATCH', `/topics/${name}`, JSON.stringify(body))).body

/** Returns the topics that gain a partition from more messages than the cluster's threshold. */
async function grownOf(names: readonly string[]): Promise<string[]> {
  const before = await Promise.all(names.map(countOf))
  const values = Array.from({ length: 200 }, (_, i) => ({ value: String(i) }))
  for (const name of names) await sluice.publishAll(name, values)
  await delay(5000)
  const after = await Promise.all(names.map(countOf))
  return names.filter((_, i) => after[i]! > before[i]!)
}

test('a topic that was given a count, or is compacted, grows only if it sets growth', async () => {
  await start()
  await cluster.api.must('POST', '/topics', { name: 'bare' })
  await cluster.api.registerProducer('registered')
  await cluster.api.registerProducer('added')
  await cluster.api.must('POST', '/partition', { topic_name: 'added' })
  await sluice.createTopic('counted', { partitions: 1 })
  await sluice.createTopic('compacted', { compacted: true })
  await sluice.createTopic('growing', { partitions: 1, growth: 'default' })
  for (const name of ['altered', 'filled']) await sluice.createTopic(name)
  await sluice.alterTopic('altered', { partitions: 1 })
  await sluice.createTopic('filled', { partitions: 1 })
  const growing = ['bare', 'registered', 'added', 'growing']
  expect(await grownOf([...growing, 'counted', 'compacted', 'altered', 'filled'])).toEqual(growing)
  expect(await topicOf('counted')).toMatchObject({ growth: 'off' })
  await sluice.alterTopic('counted', { growth: 'default' })
  expect(await grownOf(['counted'])).toEqual(['counted'])
})

test('the raise stops the growth of the topics that were created with several partitions', async () => {
  await start({ featureLevel: RUNNING_LEVELS.min })
  for (const name of ['before', 'after']) await sluice.createTopic(name, { partitions: 2 })
  await sluice.createTopic('bare')
  expect(await grownOf(['before'])).toEqual(['before'])
  await sluice.request('PATCH', '/settings', { feature_level: RUNNING_LEVELS.min + 1 })
  await sluice.alterTopic('bare', { replicationFactor: 1 })
  expect(await grownOf(['after', 'bare'])).toEqual(['bare'])
})

test('a closed partition keeps its consumed messages until retention has emptied it', async () => {
  await start()
  await sluice.createTopic('ledger', { partitions: 1 })
  await sluice.alterTopic('ledger', { partitions: 2 })
  for (const partition of [1, 2]) await sluice.publish('ledger', `in ${partition}`, { partition })
  expect(await readAll(cluster.api, 'ledger')).toHaveLength(2)
  await sluice.alterTopic('ledger', { partitions: 1 })
  await delay(60_000)
  expect((await readAll(cluster.api, 'ledger')).sort()).toEqual(['in 1', 'in 2'])
  await sluice.alterTopic('ledger', { retentionMs: 1000 })
  await eventually(async () => expect(await topicOf('ledger')).toMatchObject({ closing: [] }), LIMIT_MS)
})

test('a change that can revive the keys of a compacted topic needs force, and otherwise changes nothing', async () => {
  await start()
  await sluice.createTopic('users', { partitions: 2, compacted: true })
  for (const change of [{ partitions: 3 }, { growth: 'default' }, { growth: 'rate', growth_limit: 5 }])
    expect(await patch('users', { ...change, dedup_window_ms: 5000 })).toMatchObject(NEEDS_FORCE)
  expect((await cluster.api.post('/partition', { topic: 'users' })).body).toMatchObject(NEEDS_FORCE)
  expect(await topicOf('users')).not.toHaveProperty('dedup_window_ms')
  await sluice.alterTopic('users', { partitions: 2, tombstoneRetentionMs: 5000 })
  await sluice.alterTopic('users', { partitions: 4, force: true })
  expect(await patch('users', { partitions: 3 })).toMatchObject(NEEDS_FORCE)
  expect(await countOf('users')).toBe(4)
  await sluice.alterTopic('users', { compacted: false })
  expect(await patch('users', { compacted: true })).toMatchObject(NEEDS_FORCE)
})

test("adding partitions to a Kafka client's topic needs force, or Kafka's CreatePartitions", async () => {
  await start()
  const clients = new GroupClients(cluster)
  onCleanup(() => clients.close())
  await sluice.createTopic('orders', { partitions: 2 })
  await (await clients.producer()).send({ topic: 'orders', messages: [{ key: 'ada', value: 'paid' }] })
  for (const change of [{ partitions: 3 }, { growth: 'default' }])
    expect(await patch('orders', change)).toMatchObject(NEEDS_FORCE)
  await (await clients.admin()).createPartitions({ topicPartitions: [{ topic: 'orders', count: 3 }] })
  await cluster.api.must('POST', '/partition', { topic: 'orders', force: true })
  expect(await countOf('orders')).toBe(4)
})
