import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Consumer, stringDeserializers } from '@platformatic/kafka'
import { eventually } from '@sluice/foundation/testing'
import { LocalCluster } from '../../src/index.js'

const PYTHON = process.env['SLUICE_TEST_PYTHON'] ?? 'python3'
const SCRIPT = fileURLToPath(new URL('consumer-protocol.py', import.meta.url))

let cluster: LocalCluster
beforeAll(async () => {
  const env = { SLUICE_KAFKA_CONSUMER_SESSION_TIMEOUT_MS: '9000' }
  cluster = await LocalCluster.start({ single: true, brokers: 1, env })
}, 120_000)
afterAll(() => cluster.destroy())

const soon = (check: () => unknown): Promise<unknown> => eventually(check, 40_000)

test('confluent-kafka follows a pattern through joins, a static restart and changes of topics', async () => {
  const { stdout } = await promisify(execFile)(PYTHON, [SCRIPT, cluster.kafkaBrokers[0]!], {
    timeout: 100_000,
  })
  expect(JSON.parse(stdout)).toEqual({
    values: ['py-a/0', 'py-a/1', 'py-b/0', 'py-b/1'],
    overlaps: [],
    described: ['CONSUMER', 'range', [2, 2]],
    listed: ['python'],
    committed: [1, 1, 0],
  })
})

test('Platformatic consumers share a topic, and continue at the committed offsets', async () => {
  const { api } = cluster
  const topic = 'shared'
  await api.must('POST', '/topics', { topic, partitions: 2 })
  const producer_id = await api.registerProducer(topic)
  const consumers: Consumer<string, string, string, string>[] = []
  const received: string[] = []
  /** The number of partitions for which each consumer last loaded the committed offsets. */
  const loaded = new Map<unknown, number>()
  const sizeOf = ({ assignments }: (typeof consumers)[number]) => assignments?.[0]?.partitions.length
  const join = async (): Promise<void> => {
    const consumer = new Consumer({
      clientId: 'test',
      groupId: topic,
      groupProtocol: 'consumer',
      bootstrapBrokers: cluster.kafkaBrokers,
      deserializers: stringDeserializers,
      maxWaitTime: 200,
    })
    consumers.push(consumer)
    const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
    stream.on('offsets', () => loaded.set(consumer, sizeOf(consumer) ?? 0))
    stream.on('data', ({ value }) => received.push(value))
    stream.on('error', (error) => received.push(String(error)))
  }
  const consume = async (round: string, sizes: number[]): Promise<void> => {
    await soon(() => {
      expect(consumers.map(sizeOf)).toEqual(sizes)
      // A consumer that gains a partition rewinds all of them, and would read again what it fetches meanwhile.
      for (const [i, size] of sizes.entries()) expect(loaded.get(consumers[i])).toBeGreaterThanOrEqual(size)
    })
    const messages = [1, 2].map((partition) => ({ message: `${round}${partition}`, partition }))
    await api.must('POST', '/producer/produce', { producer_id, topic, messages })
    await soon(async () =>
      expect(await api.must('GET', `/groups/${topic}`)).toMatchObject({
        kafka_group: { topics: [{ partitions: [{ lag: 0 }, { lag: 0 }] }] },
      }),
    )
  }
  const close = (consumer: (typeof consumers)[number]) =>
    new Promise<void>((resolve, reject) =>
      consumer.close(true, (error) => (error ? reject(error) : resolve())),
    )
  try {
    await join()
    await consume('a', [2])
    await join()
    await consume('b', [1, 1])
    await close(consumers.shift()!)
    await consume('c', [2])
    expect(received.sort()).toEqual(['a1', 'a2', 'b1', 'b2', 'c1', 'c2'])
  } finally {
    for (const consumer of consumers) await close(consumer)
  }
})
