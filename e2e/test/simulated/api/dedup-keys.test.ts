import { expect, test } from '@jest/globals'
import { type Published, type PublishOptions, Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { acknowledgedInEachDatabase } from '../../../src/checks/databases.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { messagesOf, peek } from './queries.js'

useCluster({ env: FAULT_SETTINGS })

async function publishAnew(topic: string, value: string, options: PublishOptions): Promise<Published> {
  const client = new Sluice(`http://127.0.0.1:${cluster.port}`)
  try {
    return await client.publish(topic, value, options)
  } finally {
    await client.close()
  }
}

test('a dedup key counts across producers, message keys and added partitions, and consumers read it', async () => {
  await sluice.createTopic('orders', { partitions: 3 })
  const first = await publishAnew('orders', 'first', { dedupKey: 'order-7' })
  await sluice.request('PATCH', '/topics/orders', { partitions: 5 })
  const placements = [{}, { key: 'a' }, { key: 'b' }, { partition: 1 }, { partition: 2 }, { partition: 3 }]
  for (const placement of placements)
    expect(await publishAnew('orders', 'again', { ...placement, dedupKey: 'order-7' })).toEqual({
      ...first,
      duplicate: true,
    })
  await expect(sluice.publish('orders', 'a', { dedupKey: 'b', partition: 5 })).rejects.toThrow(
    'was added after the topic was created',
  )
  expect(await messagesOf('orders')).toMatchObject([{ text: 'first', dedupKey: 'order-7', headers: {} }])
  expect(await publishAnew('other', 'first', { dedupKey: 'order-7' })).not.toHaveProperty('duplicate')
})

test('a broker that is cut off while the window is lengthened keeps its dedup keys', async () => {
  await sluice.request('POST', '/topics', { topic: 'longer', partitions: 1, dedup_window_ms: 60_000 })
  await publishAnew('longer', 'first', { dedupKey: 'a' })
  const { name } = await cluster.leaderOf('longer.1')
  const { network } = currentWorld()
  const heals = cluster.simulated.services
    .filter((other) => other.name !== name)
    .flatMap((other) => [
      network.impair(name, other.name, { isCut: true }),
      network.impair(other.name, name, { isCut: true }),
    ])
  await delay(10_000)
  await sluice.request('PATCH', '/topics/longer', { dedup_window_ms: 3_600_000 })
  await delay(180_000)
  for (const heal of heals) heal()
  await until(
    async () => (await cluster.leaderOf('longer.1')).name === name,
    120_000,
    () => `${name} does not lead again`,
  )
  expect(await publishAnew('longer', 'again', { dedupKey: 'a' })).toMatchObject({ duplicate: true })
})

test('concurrent duplicates are stored once, and the messages around them keep their order', async () => {
  await sluice.createTopic('races', { partitions: 3 })
  const partitions = [1, 2, 3, 1, 2, 3]
  const places = await Promise.all([
    ...partitions.map((partition) => publishAnew('races', 'raced', { partition, dedupKey: 'across' })),
    ...partitions.map((partition) => sluice.publish('races', 'batched', { partition, dedupKey: 'within' })),
  ])
  expect(places.filter(({ duplicate }) => duplicate === undefined)).toHaveLength(2)
  const dedupKeys = [undefined, 'x', undefined, 'x', 'y', 'across', undefined]
  await sluice.publishAll(
    'races',
    dedupKeys.map((dedupKey, value) => ({ value, key: 'k', dedupKey })),
  )
  const stored = await messagesOf('races')
  expect(stored).toHaveLength(7)
  expect(stored.filter(({ key }) => key === 'k').map(({ text }) => text)).toEqual(['0', '1', '2', '4', '6'])
})

test('the window of the topic applies to stored keys, and a retried request outlasts it', async () => {
  await sluice.createTopic('short', { partitions: 1, dedupWindowMs: 3_600_000 })
  expect(await sluice.request('GET', '/topics/short')).toMatchObject({ dedup_window_ms: 3_600_000 })
  const body = { producer_id: await sluice.createProducer('short'), topic_name: 'short', dedup_key: 'k' }
  const send = (): Promise<unknown> =>
    sluice.request('POST', '/producer/produce', { ...body, message: 'a', message_id: 'retried' })
  await send()
  await sluice.request('PATCH', '/topics/short', { dedup_window_ms: 1 })
  await until(
    async () => (await sluice.publish('short', 'b', { dedupKey: 'k' })).duplicate === undefined,
    10_000,
    () => 'the key outlasts the shortened window',
  )
  expect(await send()).toMatchObject({ offset: 0, duplicate: true })
})

test('a dedup key outlasts a full window of request ids, a new leader, retention and a restart', async () => {
  await sluice.createTopic('kept', { partitions: 1, partitionsMax: 1 })
  const first = await publishAnew('kept', 'first', { dedupKey: 'k' })
  const duplicate = { ...first, duplicate: true }
  await acknowledgedInEachDatabase(cluster, ['kept'], 1)
  const flood = Array.from({ length: 66_000 }, (_, i) => ({ value: '', id: String(i) }))
  await sluice.publishAll('kept', flood)
  await cluster.whileDown(await cluster.leaderOf('kept.1'), async () => {
    expect(await publishAnew('kept', 'again', { dedupKey: 'k' })).toEqual(duplicate)
  })
  await sluice.request('PATCH', '/topics/kept', { retention_messages: 1 })
  await until(
    async () => (await peek('kept'))[0] !== 'first',
    60_000,
    () => 'retention keeps the first message',
  )
  cluster.losePower()
  await cluster.up()
  expect(await publishAnew('kept', 'again', { dedupKey: 'k' })).toEqual(duplicate)
})
