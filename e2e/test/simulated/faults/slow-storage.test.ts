import { beforeEach, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { METADATA } from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { scrape, total } from '../../../src/harness/scrape.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { logOf, TransactionClients } from '../kafka/transaction-clients.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const RESUME_MS = 10_000
const IDLE_MS = 6000
const PACE_MS = 250
const PARTITIONS = [1, 2, 3]

let kafka: TransactionClients
/** The first broker leads the metadata, and is the managers' source of it. */
let sick: SimulatedBroker
const deliveries = new Map<number, () => void>()
let messageCount = 0

const startCluster = useClusterPerTest()

beforeEach(async () => {
  await startCluster()
  onCleanup(() => sluice.close({ timeoutMs: 100 }))
  kafka = new TransactionClients(cluster)
  onCleanup(() => kafka.close())
  sick = cluster.simulated.brokers[0]!
  await sluice.createTopic('orders', { partitions: PARTITIONS.length })
  void sluice.work('orders', { concurrency: 16 }, (message) => deliveries.get(message.json<number>())?.())
  await until(async () => (await ledBy(sick)).length === 1, RESUME_MS)
  await deliver()
})

/** Publishes a message to each of the partitions, and waits for the acknowledgements and the deliveries. */
function deliver(partitions = PARTITIONS): Promise<unknown> {
  return Promise.all(
    partitions.flatMap((partition) => {
      const id = messageCount++
      const delivered = new Promise<void>((resolve) => deliveries.set(id, resolve))
      return [sluice.publish('orders', id, { partition }), delivered]
    }),
  )
}

/** Repeats an operation with pauses, and returns its median latency. */
async function medianMs(
  operation: () => Promise<unknown>,
  durationMs: number,
  paceMs = PACE_MS,
): Promise<number> {
  const latencies: number[] = []
  const end = performance.now() + durationMs
  while (performance.now() < end) {
    const startedAt = performance.now()
    await operation()
    latencies.push(performance.now() - startedAt)
    await delay(paceMs)
  }
  return latencies.sort((a, b) => a - b)[latencies.length >> 1]!
}

async function ledBy({ url }: SimulatedBroker): Promise<string[]> {
  const status = (await (await fetch(`${url}/status`)).json()) as { partitions: Record<string, string>[] }
  return status.partitions.flatMap(({ name, role }) => (role === 'leader' ? [name!] : []))
}

async function problems(): Promise<string[]> {
  const found = (await cluster.api.must('GET', '/overview'))['problems'] as Record<string, unknown>[]
  return found.map((one) => [one['kind'], one['broker_id']].join(' '))
}

async function elections(): Promise<number> {
  const terms = cluster.simulated.brokers.map(async ({ url }) => {
    const status = (await (await fetch(`${url}/status`)).json()) as { partitions: { term: number }[] }
    return status.partitions.reduce((sum, { term }) => sum + term, 0)
  })
  return Math.max(...(await Promise.all(terms)))
}

/** Returns a transactional id that the sick broker coordinates. */
async function coordinatedId(): Promise<string> {
  await kafka.producer('first')
  await delay(3000)
  const led = await ledBy(sick)
  return Array.from({ length: 100 }, (_, i) => `id-${i}`).find((id) => led.includes(logOf(id)))!
}

test.each([
  ['takes 50 ms per sync', { latencyMs: 50 }],
  ['takes 300 ms per sync', { latencyMs: 300 }],
  ['takes 3 s per sync', { latencyMs: 3000 }],
  ['hangs', { isHung: true }],
])(
  'all clients are served at their usual latency 10 s after the disk of an idle broker %s',
  async (_, fault) => {
    const producer = await kafka.producer(await coordinatedId())
    const transact = async (): Promise<void> => {
      await producer.send({ topic: 'orders', index: 0 }, [{ value: '-1' }])
      await producer.end('commit')
    }
    const poll = (): Promise<unknown> => sluice.request('GET', '/topics/orders/partitions')
    const register = (): Promise<unknown> => cluster.api.registerProducer('orders')
    // One at a time, because concurrent deliveries take one to three consume requests, also on healthy disks.
    const operations = [
      ...PARTITIONS.map((partition) => () => deliver([partition])),
      transact,
      poll,
      register,
    ]
    const measure = async (): Promise<number[]> => {
      const medians: number[] = []
      for (const operation of operations) medians.push(await medianMs(operation, 500, 20))
      return medians
    }
    const usual = await measure()
    await delay(IDLE_MS)
    const samples = await scrape(cluster, 'broker')
    expect(samples.find(({ name }) => name === 'sluice_metadata_leader')?.value).toBe(1)

    Object.assign(sick.disk, fault)
    const served = Promise.all([deliver(), transact()]).then(() => 'served')
    // A dashboard does not wait for its previous request.
    const dashboard = setInterval(() => void poll().catch(() => undefined), 2 * PACE_MS)
    await delay(RESUME_MS)
    clearInterval(dashboard)

    expect(await Promise.race([served, delay(1)])).toBe('served')
    const ratios = (await measure()).map((ms, i) => ms / usual[i]!)
    expect(ratios.filter((ratio) => ratio > 3)).toEqual([])
    expect(await ledBy(sick)).toEqual([])
    expect(await problems()).toContain('disk_slow 1')
    expect(total(await scrape(cluster, 'broker'), 'sluice_broker_impaired', { cause: 'disk' })).toBe(1)
  },
)

test('a broker with a hung disk refers Kafka clients to the other brokers', async () => {
  sick.disk.isHung = true
  await cluster.api.must('POST', '/topics', { topic: 'later' }).catch(() => undefined)
  await delay(RESUME_MS)
  const client = await WireClient.open(cluster.kafkaBrokers[0]!)
  const response = await Promise.race([client.send(METADATA, 9, { topics: null }), delay(3000)])
  client.socket.destroy()
  expect(response).toMatchObject({ brokers: [{ nodeId: 2 }, { nodeId: 3 }], controllerId: 2 })
})

test('an intermittently slow disk loses its leadership once, and regains it after it has recovered', async () => {
  const before = await elections()
  for (let i = 0; i < 4; i++) {
    sick.disk.latencyMs = 300
    await medianMs(deliver, 2000)
    sick.disk.latencyMs = 1
    await medianMs(deliver, 3000)
  }
  expect(await ledBy(sick)).toEqual([])
  await until(async () => (await ledBy(sick)).length === 1, 40_000)
  expect(await elections()).toBe(before + 2)
  expect(await problems()).toEqual([])
})

test.each([300, 8000])('no leader moves while every disk takes %i ms per sync', async (latencyMs) => {
  const before = await elections()
  for (const { disk } of cluster.simulated.brokers) disk.latencyMs = latencyMs
  const delivered = deliver().catch(() => undefined)
  await delay(15_000)
  // Afterwards, the syncs in flight end at different times, so one disk may well stall alone.
  const during = await elections()
  for (const { disk } of cluster.simulated.brokers) disk.latencyMs = 1
  await delivered
  expect(during).toBe(before)
})

test.each([
  ['is slow', { latencyMs: 1000 }, /^database_slow 1$/],
  ['is down', { isDown: true }, /^flush_stalled 1$/],
  ['hangs', { latencyMs: 1e9 }, /^(flush_stalled|database_failing) 1$/],
])('a broker whose database %s gives up its leadership within 10 s', async (_, fault, problem) => {
  Object.assign(sick.database, fault)
  await medianMs(deliver, RESUME_MS)
  expect(await ledBy(sick)).toEqual([])
  expect(await problems()).toEqual([expect.stringMatching(problem)])
})
