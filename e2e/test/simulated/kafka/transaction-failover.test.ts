import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import kafkajs from 'kafkajs'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { fetchStableOffset } from '../../../src/workload/transactions/committed-reads.js'
import type { TransactionalProducer } from '../../../src/workload/transactions/producer.js'
import { cluster, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

/** Every commit takes a round trip between brokers, so kills that are a round trip apart hit every step. */
const ROUND_TRIP_MS = 20
const LIMIT_MS = 60_000

let clients: TransactionClients
useCluster()
beforeAll(() => {
  clients = new TransactionClients(cluster)
  const { brokers } = cluster.simulated
  for (const from of brokers)
    for (const to of brokers)
      if (from !== to) currentWorld().network.impair(from.name, to.name, { delayMs: ROUND_TRIP_MS / 2 })
})
afterEach(async () => {
  clients.close()
  await recovered()
})

const recovered = () => cluster.simulated.untilReady(cluster.simulated.brokers)

test.each([
  ['the producer', 'a', undefined],
  ['the transaction coordinator', 'b', logOf('b')],
  ["the output's leader", 'c', 'c.2'],
  ['the group coordinator', 'd', logOf('d-group')],
])('a processor writes each output once, at whichever step %s is killed', async (_, name, victim) => {
  const [input, output] = await clients.createTopic(name)
  const groupId = `${name}-group`
  const values = Array.from({ length: 200 }, (_, i) => String(i))
  const feeder = await clients.producer(name)
  await feeder.send(
    input,
    values.map((value) => ({ value })),
  )
  await feeder.end('commit')
  const inputs = await clients.committed(input)
  const router = clients.router()
  const processNext = async (producer: TransactionalProducer, offset: number): Promise<void> => {
    await producer.send(output, [{ value: inputs[offset]! }])
    await producer.sendOffset({ ...input, groupId, offset: offset + 1 })
    await producer.end('commit')
  }

  let killCount = 0
  for (let wasRunning = true; wasRunning; killCount++) {
    const producer = await clients.producer(name)
    const offset = await fetchStableOffset(router, groupId, input)
    await processNext(producer, offset)
    const broker = victim === undefined ? undefined : await cluster.leaderOf(victim)
    const running = (async () => {
      await processNext(producer, offset + 1)
      await producer.send(output, [{ value: 'abandoned' }])
      ;(await clients.producer(name)).close()
      return false
    })()
    wasRunning = await Promise.race([running, delay((killCount + 0.25) * ROUND_TRIP_MS).then(() => true)])
    if (broker === undefined) {
      producer.close()
      await Promise.allSettled([running])
    } else {
      await cluster.whileDown(broker, async () => {
        await running
      })
      await recovered()
      producer.close()
    }
  }
  const end = await fetchStableOffset(router, groupId, input)
  expect(killCount).toBeGreaterThan(9)
  expect(end).toBeGreaterThan(killCount)
  expect(await clients.committed(output)).toEqual(values.slice(0, end))
})

test('a new coordinator completes a commit without a request', async () => {
  const [input, output] = await clients.createTopic('resumed')
  const producer = await clients.producer('resumed', 600_000)
  await producer.send(output, [{ value: 'a' }])
  await producer.sendOffset({ ...input, groupId: 'resumed', offset: 1 })
  const coordinator = await cluster.leaderOf(logOf('resumed'))
  const ending = Promise.allSettled([producer.end('commit')])
  // By then the followers have the decision, but the coordinator has not heard from them.
  await delay(0.8 * ROUND_TRIP_MS)
  producer.close()
  await cluster.whileDown(coordinator, async () => {
    await eventually(async () => expect(await clients.committed(output)).toEqual(['a']), LIMIT_MS)
    expect(await fetchStableOffset(clients.router(), 'resumed', input)).toBe(1)
  })
  expect(await ending).toMatchObject([{ status: 'rejected' }])
})

test('KafkaJS commits over an old connection to a new coordinator', async () => {
  await cluster.api.must('POST', '/topics', { topic: 'spread', partitions: 6 })
  // Otherwise the successor could hand over to the preferred leader during the commit, which KafkaJS does not retry.
  const [preferred] = (await cluster.replicas()).get(logOf('spread'))!
  await eventually(async () => expect((await cluster.leaderOf(logOf('spread'))).id).toBe(preferred), LIMIT_MS)
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: 'spread' })
  await producer.connect()
  const transaction = await producer.transaction()
  const messages = [0, 1, 2, 3, 4, 5].map((partition) => ({ partition, value: 'a' }))
  await transaction.send({ topic: 'spread', messages })
  await cluster.whileDown(await cluster.leaderOf(logOf('spread')), async () => {
    await cluster.leaderOf(logOf('spread'))
    await transaction.commit().finally(() => producer.disconnect())
  })
  expect(await clients.committed({ topic: 'spread', index: 5 })).toEqual(['a'])
})

test('a timeout neither restarts nor expires early after a failover and a clock jump', async () => {
  const [output] = await clients.createTopic('timed')
  const silent = await clients.producer('timed', 20_000)
  const other = await clients.producer('other')
  // The cluster accepts this jump after a minute, when the transaction has been open for about ten seconds.
  for (const broker of cluster.simulated.brokers) broker.clockOffsetMs = 3_600_000
  await delay(50_000)
  const startedAt = performance.now()
  await silent.send(output, [{ value: 'timed out' }])
  await other.send(output, [{ value: 'blocked' }])
  await other.end('commit')
  await delay(12_000)
  expect(cluster.logOf(cluster.simulated.brokers[0]!)).toContain('the cluster time has jumped')
  await cluster.whileDown(await cluster.leaderOf(logOf('timed')), async () => {
    await eventually(async () => expect(await clients.committed(output)).toEqual(['blocked']), LIMIT_MS)
  })
  expect(performance.now() - startedAt).toBeGreaterThan(20_000)
  expect(performance.now() - startedAt).toBeLessThan(28_000)
  await expect(silent.send(output, [{ value: 'late' }])).rejects.toThrow('INVALID_PRODUCER_EPOCH')
  await expect(silent.end('commit')).rejects.toThrow('PRODUCER_FENCED')
})
