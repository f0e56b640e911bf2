import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { encodeRecordBatch } from '@sluice/domain'
import { KafkaRouter, WireClient } from '@sluice/e2e'
import { delay } from '@sluice/foundation'
import { CREATE_TOPICS, ErrorCode, PRODUCE } from '@sluice/kafka-protocol'
import { Payloads } from '../peers/client/payloads.js'
import type { SideLoad } from './side-load.js'

const TOPIC = 'compacted'
const KEY_COUNT = 20_000
const BATCH_MESSAGES = 500
/** Once a second, a batch replaces this many keys from all over the partition. */
const UPDATE_MESSAGES = 100
const KEY_STRIDE = 7919
const TIMEOUT_MS = 10_000

/** Publishes through Kafka's protocol, because batches with idempotency keys wait ten minutes for compaction. */
export const compaction: SideLoad = {
  async prepare({ deployment, seconds, closers, signal }) {
    const { kafkaBrokers = [], dataDirectory = '' } = deployment
    await createTopic(kafkaBrokers[0]!)
    const router = new KafkaRouter(kafkaBrokers, signal)
    closers.add('the Kafka client', () => router.close())
    const payloads = new Payloads(1000)
    let published = 0
    const publish = async (count: number, stride: number): Promise<void> => {
      const records = Array.from({ length: count }, () => ({
        timestamp: Date.now(),
        key: Buffer.from(String((published * stride) % KEY_COUNT)),
        value: Buffer.from(payloads.bodyOf(published++)),
        headers: [],
      }))
      const topicData = [{ name: TOPIC, partitionData: [{ records: encodeRecordBatch({ records }) }] }]
      await router.request({ topic: TOPIC, index: 0 }, async (client) => {
        const { responses } = await client.send(PRODUCE, 9, { acks: -1, timeoutMs: TIMEOUT_MS, topicData })
        return responses[0]!.partitionResponses[0]!
      })
    }
    while (published < KEY_COUNT) await publish(BATCH_MESSAGES, 1)
    return async () => {
      const before = await roundCount(dataDirectory)
      for (let second = 0; second < seconds; second++)
        await Promise.all([publish(UPDATE_MESSAGES, KEY_STRIDE), delay(1000, signal)])
      const rounds = (await roundCount(dataDirectory)) - before
      if (rounds === 0) throw new Error('No round of compaction has ended during the measurement.')
      return `${rounds} compactions of ${KEY_COUNT} keys`
    }
  },
}

async function createTopic(broker: string): Promise<void> {
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    { name: 'max.compaction.lag.ms', value: '1' },
  ]
  const request = { topics: [{ name: TOPIC, numPartitions: 1, replicationFactor: -1, configs }] }
  const client = await WireClient.open(broker)
  const { topics } = await client
    .send(CREATE_TOPICS, 5, { ...request, timeoutMs: TIMEOUT_MS })
    .finally(() => client.socket.destroy())
  if (topics[0]!.errorCode !== ErrorCode.NONE)
    throw new Error(`Could not create the compacted topic: ${topics[0]!.errorMessage}`)
}

async function roundCount(dataDirectory: string): Promise<number> {
  const folder = path.join(dataDirectory, 'logs')
  const logs = await Promise.all((await readdir(folder)).map((file) => readFile(path.join(folder, file))))
  return logs.join('').split('compacted a partition').length - 1
}
