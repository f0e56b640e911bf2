import { gzipSync } from 'node:zlib'
import { beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import kafkajs, { type ProducerConfig } from 'kafkajs'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, useCluster } from '../fixture.js'
import { TransactionClients } from './transaction-clients.js'

// KafkaJS resends a failed request only to brokers that have not responded to the same `send()`.

const PARTITIONS = [0, 1, 2, 3, 4, 5]
const LIMIT_MS = 120_000
/** CPU costs no virtual time, so only latency limits the rate of a loop. */
const LATENCY_MS = 10
/** A stopping broker redirects a producer once per second, which can duplicate one call each time. */
const REDIRECTS_MAX = 5

useCluster({ brokers: 4 })
beforeAll(() => {
  const { network, current } = currentWorld()
  for (const { name } of cluster.simulated.brokers)
    network.impair(current.name, name, { delayMs: LATENCY_MS })
})

/** Sends to every partition in a loop, and expects each message once and in order. */
async function assertLossless(
  topic: string,
  config: ProducerConfig,
  change: (progress: () => Promise<void>) => Promise<void>,
): Promise<void> {
  await cluster.api.must('POST', '/topics', { topic, partitions: PARTITIONS.length })
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  // KafkaJS shortens its backoff if NODE_ENV is `test`.
  const retry = { retries: 5, initialRetryTime: 300, maxRetryTime: 30_000, multiplier: 2, factor: 0.2 }
  const producer = kafka.producer({ ...config, retry })
  await producer.connect()
  const confirmed: string[] = []
  const stop = new AbortController()
  const sending = (async () => {
    while (!stop.signal.aborted) {
      const value = String(confirmed.length)
      const transaction = config.transactionalId === undefined ? undefined : await producer.transaction()
      await (transaction ?? producer).send({
        topic,
        messages: PARTITIONS.map((partition) => ({ partition, value })),
      })
      await transaction?.commit()
      confirmed.push(value)
    }
  })()
  const progress = (): Promise<void> => {
    const count = confirmed.length + 5
    return Promise.race([sending, until(() => confirmed.length >= count, LIMIT_MS)])
  }
  try {
    await progress()
    await change(progress)
    await progress()
  } finally {
    stop.abort()
    await sending.finally(() => producer.disconnect())
  }
  const clients = new TransactionClients(cluster)
  for (const index of PARTITIONS) expect(await clients.committed({ topic, index })).toEqual(confirmed)
}

async function setMaintenance(id: number, enabled: boolean, topic: string): Promise<void> {
  await cluster.api.must('POST', `/broker/${id}/maintenance`, { enabled })
  await eventually(async () => {
    const leaders = await Promise.all(PARTITIONS.map((index) => cluster.leaderOf(`${topic}.${index + 1}`)))
    expect(leaders.some((leader) => leader.id === id)).toBe(!enabled)
  }, LIMIT_MS)
}

async function restart(id: number, progress: () => Promise<void>): Promise<void> {
  const broker = cluster.simulated.brokers[id - 1]!
  await broker.stop()
  await progress()
  broker.start()
  await cluster.simulated.untilReady([broker])
}

async function forwardedCount(id: number): Promise<number> {
  const response = await fetch(`${cluster.simulated.brokers[id - 1]!.url}/metrics`)
  return Number(/^sluice_kafka_forwarded_batches_total\S* (\d+)/m.exec(await response.text())![1])
}

test.each<[string, ProducerConfig]>([
  ['plain', {}],
  ['idempotent', { idempotent: true }],
  ['transactional', { transactionalId: 'moved' }],
])('%s producers lose and repeat nothing in a rolling restart', (topic, config) =>
  assertLossless(topic, config, async (progress) => {
    for (const id of [1, 2]) {
      await setMaintenance(id, true, topic)
      await progress()
      await restart(id, progress)
      await setMaintenance(id, false, topic)
    }
  }),
)

test('a transaction that is still adding partitions when a broker stops loses nothing', () =>
  assertLossless('phased', { transactionalId: 'moved', metadataMaxAge: 1000 }, async (progress) => {
    // Each part of a `send()` asks a random broker for the coordinator, so one part can add its partitions after another's batch.
    const { network, current } = currentWorld()
    const heal = network.impair(current.name, cluster.simulated.brokers[2]!.name, { delayMs: 100 })
    for (let step = 0; step < 8; step++) {
      await delay(step * 4 * LATENCY_MS)
      await restart(2, progress)
      await setMaintenance(2, false, 'phased')
      await progress()
    }
    heal()
  }))

test('brokers that stop without maintenance lose and repeat nothing', () =>
  assertLossless('stopped', { idempotent: true }, async (progress) => {
    for (const id of [1, 2, 3, 4]) {
      await restart(id, progress)
      await setMaintenance(id, false, 'stopped')
    }
  }))

test('overlapping calls that are still being compressed lose nothing when a broker stops', async () => {
  const topic = 'overlapping'
  await cluster.api.must('POST', '/topics', { topic, partitions: PARTITIONS.length })
  const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = kafkajs
  const gzip = CompressionCodecs[CompressionTypes.GZIP]
  CompressionCodecs[CompressionTypes.GZIP] = () => ({
    compress: ({ buffer }: { buffer: Buffer }) => delay(200).then(() => gzipSync(buffer)),
  })
  const producer = new Kafka({ brokers: cluster.kafkaBrokers, logLevel: logLevel.NOTHING }).producer()
  await producer.connect()
  const send = async (value: string): Promise<string> => {
    const messages = PARTITIONS.map((partition) => ({ partition, value }))
    await producer.send({ topic, messages, compression: CompressionTypes.GZIP })
    return value
  }
  const sent = [eventually(() => send('first'), LIMIT_MS)]
  await sent[0]
  const sending = setInterval(() => sent.push(send(String(sent.length))), 5)
  try {
    await delay(500)
    await restart((await cluster.leaderOf(`${topic}.1`)).id, () => {
      clearInterval(sending)
      return Promise.resolve()
    })
  } finally {
    clearInterval(sending)
    await Promise.allSettled(sent)
    CompressionCodecs[CompressionTypes.GZIP] = gzip
    await producer.disconnect()
  }
  const confirmed = await Promise.all(sent)
  for (const index of PARTITIONS) {
    const stored = await new TransactionClients(cluster).committed({ topic, index })
    expect(confirmed.filter((value) => !stored.includes(value))).toEqual([])
    expect(stored.length - confirmed.length).toBeLessThanOrEqual(REDIRECTS_MAX)
  }
})

test('a stopping broker serves a backlog that takes half a minute to arrive', async () => {
  const topic = 'backlog'
  await cluster.api.must('POST', '/topics', { topic, partitions: PARTITIONS.length })
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ maxInFlightRequests: 2 })
  await producer.connect()
  const send = (value: string) =>
    producer.send({ topic, messages: PARTITIONS.map((partition) => ({ partition, value })) })
  await eventually(() => send('first'), LIMIT_MS)
  const { id } = await cluster.leaderOf(`${topic}.1`)
  const { network, current } = currentWorld()
  const slowLink = network.impair(current.name, cluster.simulated.brokers[id - 1]!.name, { delayMs: 300 })
  const values = Array.from({ length: 100 }, (_, number) => String(number))
  const sent = Promise.all(values.map(send))
  await delay(1000)
  await restart(id, () => sent.then(slowLink))
  await producer.disconnect()
  for (const index of PARTITIONS)
    expect(await new TransactionClients(cluster).committed({ topic, index })).toEqual(
      expect.arrayContaining(values),
    )
  await setMaintenance(id, false, topic)
})

test('forwarding ends when the producer refreshes its metadata', () =>
  assertLossless('refreshed', { metadataMaxAge: 3000 }, async (progress) => {
    const before = await forwardedCount(1)
    await setMaintenance(1, true, 'refreshed')
    await delay(3000)
    await progress()
    const count = await forwardedCount(1)
    expect(count).toBeGreaterThan(before)
    await progress()
    expect(await forwardedCount(1)).toBe(count)
    await setMaintenance(1, false, 'refreshed')
  }))

test("without KafkaJS's retries, an application that retries whole calls loses nothing in a crash", async () => {
  const topic = 'crashed'
  await cluster.api.must('POST', '/topics', { topic, partitions: PARTITIONS.length })
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ retry: { retries: 0 } })
  await producer.connect()
  const send = (value: string) =>
    producer.send({ topic, messages: PARTITIONS.map((partition) => ({ partition, value })) })
  await eventually(() => send('before'), LIMIT_MS)
  const leader = cluster.simulated.brokers[(await cluster.leaderOf(`${topic}.1`)).id - 1]!
  const interrupted = send('during')
  await delay(LATENCY_MS / 2)
  leader.kill()
  await expect(interrupted).rejects.toThrow(/connection/i)
  await eventually(() => send('during'), LIMIT_MS)
  await producer.disconnect()
  leader.start()
  await cluster.simulated.untilReady([leader])
  await setMaintenance(leader.id, false, topic)
  const clients = new TransactionClients(cluster)
  for (const index of PARTITIONS)
    expect([...new Set(await clients.committed({ topic, index }))]).toEqual(['before', 'during'])
})

test('a removed broker forwards without replicas until it stops', () =>
  assertLossless('removed', { idempotent: true }, async (progress) => {
    await cluster.api.must('DELETE', '/broker/4')
    await eventually(async () => {
      expect((await cluster.api.must('GET', '/brokers'))['brokers']).toHaveLength(3)
    }, LIMIT_MS)
    const before = await forwardedCount(4)
    await progress()
    expect(await forwardedCount(4)).toBeGreaterThan(before)
    await cluster.simulated.brokers[3]!.stop()
  }))
