import { expect, test } from '@jest/globals'
import { type Published, type PublishOptions, Sluice } from '@sluice/client'
import { delay, systemRandom } from '@sluice/foundation'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, useCluster } from '../fixture.js'

// The topics have one replica per partition, so no leader can move away from the fault.

const ROUNDS = 60
const PACE_MS = 50

interface TimedPublish extends Published {
  readonly latencyMs: number
}

useCluster()

const FAULTS = { slow: { delayMs: 1000 }, hung: { isCut: true } }
const ROUTES: Record<string, (i: number) => PublishOptions> = {
  partitions: (i) => ({ partition: (i % 3) + 1 }),
  keys: (i) => ({ key: 'k'.repeat(i % 7) + String(i % 11) }),
  anything: (i) => [{}, { key: Buffer.from([i % 5]) }, { partition: ((i % 4) % 3) + 1 }][i % 3]!,
}

test.each([
  ['slow', 'partitions'],
  ['hung', 'keys'],
  ['slow', 'anything'],
] as const)(
  'a %s partition does not hold up messages that name %s, and none is reordered',
  async (fault, route) => {
    const topic = `${fault}-${route}`
    const sluice = new Sluice(cluster.simulated.url)
    await sluice.request('POST', '/topics', { topic, partitions: 3, replication_factor: 1 })
    await Promise.all([1, 2, 3].map((partition) => sluice.publish(topic, 'first', { partition })))
    const leaders = await Promise.all([1, 2, 3].map((number) => cluster.leaderOf(`${topic}.${number}`)))
    const metrics = await Promise.all(
      leaders.map(async (one) => (await fetch(`${cluster.service(one).url}/metrics`)).text()),
    )
    const index = metrics.findIndex((text) => /^sluice_metadata_leader\S* 0$/m.test(text))
    const heal = currentWorld().network.impair('write-manager-1', leaders[index]!.name, FAULTS[fault])
    const sent: Promise<TimedPublish>[] = []
    for (let round = 0; round < ROUNDS; round++) {
      await delay(PACE_MS)
      for (let i = 6 * round; i < 6 * round + 6; i++) {
        const startedAt = performance.now()
        const published = sluice.publish(topic, String(i), ROUTES[route]!(i))
        sent.push(published.then((result) => ({ ...result, latencyMs: performance.now() - startedAt })))
      }
    }
    let settledCount = 0
    for (const one of sent) void one.then(() => settledCount++)
    const flushed = sluice.flush().then(() => delay(0))
    heal()
    await flushed
    expect(settledCount).toBe(sent.length)

    const outcomes = await Promise.all(sent)
    expect(outcomes.filter(({ duplicate }) => duplicate)).toEqual([])
    for (const number of [1, 2, 3]) {
      const own = outcomes.filter(({ partition }) => partition === `${topic}.${number}`)
      expect(own.map(({ offset }) => offset)).toEqual(own.map((_, i) => i + 1))
      const latencies = own.map(({ latencyMs }) => latencyMs)
      const isFaulty = number === index + 1
      expect([number, Math.max(...latencies) > 900]).toEqual([number, isFaulty])
      expect([number, Math.max(...latencies.slice(latencies.length / 2)) > 100]).toEqual([number, isFaulty])
    }
    // Afterwards the producer returns to one batch for all partitions.
    await delay(25_000)
    const last = await Promise.all([1, 2, 3].map((partition) => sluice.publish(topic, 'last', { partition })))
    expect(last.reduce((sum, { offset }) => sum + offset, 0)).toBe(sent.length + 3)
    await sluice.close()
  },
)

test('every partition keeps the order of the calls while links become slow and connections are dropped', async () => {
  const { network, current } = currentWorld()
  const random = systemRandom()
  const sluice = new Sluice(cluster.simulated.url, { batchMessagesMax: 8 })
  await sluice.request('POST', '/topics', { topic: 'mixed', partitions: 3, replication_factor: 1 })
  const sent: Promise<Published>[] = []
  for (let episode = 0; episode < 8; episode++) {
    const broker = `broker-${random.below(3) + 1}`
    const heal = network.impair('write-manager-1', broker, { delayMs: 250 + random.below(500) })
    for (let round = 0; round < 25; round++) {
      await delay(random.below(2 * PACE_MS))
      if (random.below(20) === 0)
        network.dropConnections(random.below(2) === 0 ? current.name : 'write-manager-1')
      for (let left = random.below(6); left > 0; left--) {
        const options =
          random.below(60) === 0 ? { id: String(sent.length) } : ROUTES['anything']!(random.below(60))
        sent.push(sluice.publish('mixed', String(sent.length), options))
      }
    }
    heal()
  }
  const results = await Promise.all(sent)
  for (const name of ['mixed.1', 'mixed.2', 'mixed.3']) {
    const offsets = results.flatMap(({ partition, offset }) => (partition === name ? offset : []))
    expect(offsets).toEqual(offsets.map((_, i) => i))
  }
  await sluice.close()
})

test('a produce request with partial_after_ms reports which messages are pending, and its retry stores each once', async () => {
  const { api } = cluster
  await api.must('POST', '/topics', { topic: 'partial', partitions: 3, replication_factor: 1 })
  const body = { producer_id: await api.registerProducer('partial'), topic: 'partial' }
  const messages = [1, 2, 3].map((partition) => ({ message: 'x', partition }))
  const produce = async (fields: object): Promise<unknown> => {
    const headers = { 'content-type': 'application/json', 'idempotency-key': 'once' }
    const request = { method: 'POST', headers, body: JSON.stringify({ ...body, ...fields }) }
    return (await fetch(`${cluster.simulated.url}/producer/produce`, request)).json()
  }
  await api.must('POST', '/producer/produce', { ...body, messages })
  const { name } = await cluster.leaderOf('partial.2')
  const heal = currentWorld().network.impair('write-manager-1', name, { isCut: true })
  expect(await produce({ messages, partial_after_ms: 100 })).toMatchObject({
    messages: [{ offset: 1 }, { partition: 'partial.2', pending: true }, { offset: 1 }],
  })
  heal()
  expect(await produce({ messages })).toMatchObject({
    messages: [{ offset: 1 }, { offset: 1 }, { offset: 1 }],
  })
  expect(await produce({ message: 'x', partial_after_ms: 100 })).toMatchObject({ code: 'INVALID_REQUEST' })
})

test('a client whose topics are all slow looks up one at a time', async () => {
  const { network } = currentWorld()
  const sluice = new Sluice(cluster.simulated.url)
  const topics = Array.from({ length: 20 }, (_, i) => `all-slow-${i}`)
  const publishToAll = (): Promise<unknown> =>
    Promise.all(topics.flatMap((topic) => [sluice.publish(topic, 'a'), sluice.publish(topic, 'b')]))
  await publishToAll()
  // The idle HTTP connections close, so that the tap sees those of the lookups.
  await delay(10_000)
  let lookupCount = 0
  network.tap = (from) => (bytes) => {
    if (from === 'test' && bytes.includes('GET /topics/all-slow')) lookupCount++
  }
  const heal = network.impair('write-manager-1', 'load-balancer-1', { delayMs: 700 })
  await publishToAll()
  heal()
  network.tap = undefined
  await sluice.close()
  expect(lookupCount).toBe(1)
})
