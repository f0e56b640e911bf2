import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import type { Closers } from '@sluice/foundation'
import kafkajs from 'kafkajs'

interface Task {
  readonly brokers: string[]
  /** Also the group and the transactional id. */
  readonly topic: string
  readonly count: number
  readonly closers: Closers
}

const ENDS = ['abort', 'commit'] as const

/** Each copies `count` messages in upper case to `<topic>-out`, first in an aborted and then in a committed transaction. */
export const PROCESSORS: Record<string, (task: Task) => Promise<unknown>> = {
  kafkajs: withKafkajs,
  platformatic: withPlatformatic,
  'confluent-classic': (task) => withConfluent(task, 'classic'),
  'confluent-consumer': (task) => withConfluent(task, 'consumer'),
}

async function withKafkajs({ brokers, topic, count, closers }: Task) {
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: topic, idempotent: true })
  const consumer = kafka.consumer({ groupId: topic })
  closers.add('producer', () => producer.disconnect())
  closers.add('consumer', () => consumer.disconnect())
  await producer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const done = Promise.withResolvers<undefined>()
  let copied = 0
  await consumer.run({
    autoCommit: false,
    async eachMessage({ partition, message }) {
      const partitions = [{ partition, offset: String(Number(message.offset) + 1) }]
      for (const end of ENDS) {
        const transaction = await producer.transaction()
        await transaction.send({
          topic: `${topic}-out`,
          messages: [{ value: String(message.value).toUpperCase() }],
        })
        await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions }] })
        await transaction[end]()
      }
      if (++copied === count) done.resolve(undefined)
    },
  })
  await done.promise
}

async function withPlatformatic({ brokers, topic, count, closers }: Task) {
  const client = { clientId: 'test', bootstrapBrokers: brokers }
  const producer = new Producer({
    ...client,
    serializers: stringSerializers,
    idempotent: true,
    transactionalId: topic,
  })
  const consumer = new Consumer({
    ...client,
    deserializers: stringDeserializers,
    groupId: topic,
  })
  closers.add('producer', () => producer.close())
  closers.add('consumer', () => consumer.close(true))
  let copied = 0
  for await (const message of await consumer.consume({
    topics: [topic],
    mode: 'earliest',
    autocommit: false,
  })) {
    for (const end of ENDS) {
      const transaction = await producer.beginTransaction()
      await transaction.send({ messages: [{ topic: `${topic}-out`, value: message.value.toUpperCase() }] })
      await transaction.addConsumer(consumer)
      await transaction.addOffset(message)
      await transaction[end]()
    }
    if (++copied === count) return
  }
}

function withConfluent({ brokers, topic, count }: Task, protocol: string) {
  const script = fileURLToPath(new URL('processor.py', import.meta.url))
  const args = [script, brokers.join(), topic, String(count), protocol]
  return promisify(execFile)(process.env['SLUICE_TEST_PYTHON'] ?? 'python3', args, { timeout: 120_000 })
}
