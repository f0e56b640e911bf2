import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { Sluice } from '@sluice/client'
import { encodeRecordBatch } from '@sluice/domain'
import { KafkaRouter } from '@sluice/e2e'
import { delay } from '@sluice/foundation'
import { INCREMENTAL_ALTER_CONFIGS, PRODUCE } from '@sluice/kafka-protocol'
import { Payloads } from '../peers/client/payloads.js'
import type { SideLoad } from './side-load.js'

const PARTITION = { topic: 'compacted', index: 0 }
/** About what a broker compacts in a second. */
const MESSAGES_PER_SECOND = 3000
const BATCH_MESSAGES = 500
const TOPIC_RESOURCE = 2
const CONFIGS = [
  { name: 'cleanup.policy', value: 'compact' },
  { name: 'max.compaction.lag.ms', value: '1' },
]
/** The time limit of the compaction, in multiples of the measurement. */
const DURATIONS_MAX = 10

/**
 * Compacts a topic in which each key has two messages. They are published through Kafka's protocol, because batches with
 * idempotency keys wait ten minutes for compaction.
 */
export const compaction: SideLoad = {
  async prepare({ deployment, seconds, closers, signal }) {
    const sluice = new Sluice(deployment.address)
    await sluice.createTopic(PARTITION.topic, { partitions: 1, growth: 'off' }).finally(() => sluice.close())
    const router = new KafkaRouter(deployment.kafkaBrokers!, signal)
    closers.add('the Kafka client', () => router.close())
    const count = Math.ceil(seconds) * MESSAGES_PER_SECOND
    await fill(router, count)
    return async () => {
      const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: PARTITION.topic, configs: CONFIGS }]
      await router.request(
        PARTITION,
        async (client) => (await client.send(INCREMENTAL_ALTER_CONFIGS, 1, { resources })).responses[0]!,
      )
      for (let second = 1; second <= DURATIONS_MAX * seconds; second++) {
        await delay(1000, signal)
        if (await hasCompacted(deployment.dataDirectory!))
          return `the compaction of ${count} messages, which ended after ${second} s`
      }
      throw new Error('The compaction has not ended.')
    }
  },
}

async function fill(router: KafkaRouter, count: number): Promise<void> {
  const payloads = new Payloads(1000)
  for (let first = 0; first < count; first += BATCH_MESSAGES) {
    const records = Array.from({ length: BATCH_MESSAGES }, (_, index) => ({
      timestamp: Date.now(),
      key: Buffer.from(String((first + index) >> 1)),
      value: Buffer.from(payloads.bodyOf(first + index)),
      headers: [],
    }))
    const topicData = [
      { name: PARTITION.topic, partitionData: [{ records: encodeRecordBatch({ records }) }] },
    ]
    await router.request(PARTITION, async (client) => {
      const { responses } = await client.send(PRODUCE, 9, { acks: -1, timeoutMs: 10_000, topicData })
      return responses[0]!.partitionResponses[0]!
    })
  }
}

async function hasCompacted(dataDirectory: string): Promise<boolean> {
  const folder = path.join(dataDirectory, 'logs')
  const logs = await Promise.all((await readdir(folder)).map((file) => readFile(path.join(folder, file))))
  return logs.some((log) => log.includes('compacted a partition'))
}
