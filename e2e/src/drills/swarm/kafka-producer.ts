import kafkajs, { type ProducerRecord, type RecordMetadata } from 'kafkajs'
import { partitionName } from '../../workload/kafka-client.js'
import { pick } from '../pick.js'
import { addMessage, KEYS, type Topic } from './ledger.js'
import { drawContent } from './publisher.js'
import type { Swarm } from './swarm.js'

interface ProducerKind {
  readonly idempotent: boolean
  /** How its transaction ends, if it has one. */
  readonly ending?: 'commit' | 'abort'
}

export const KAFKA_PRODUCERS: Readonly<Record<string, ProducerKind>> = {
  kafkaProducer: { idempotent: false },
  idempotentKafkaProducer: { idempotent: true },
  kafkaCommit: { idempotent: true, ending: 'commit' },
  kafkaAbort: { idempotent: true, ending: 'abort' },
}

const BATCH_MESSAGES_MAX = 3

/** Writes one batch with KafkaJS. Its messages are jobs like any other, unless their transaction is aborted. */
export async function produceWithKafka(swarm: Swarm, topic: Topic, feature: string): Promise<void> {
  const kind = KAFKA_PRODUCERS[feature]!
  const { random } = swarm
  const contents = Array.from({ length: 1 + random.below(BATCH_MESSAGES_MAX) }, () => drawContent(swarm))
    // As in Kafka, a compacted topic rejects a record without a key.
    .map(({ key, ...rest }) => ({
      ...rest,
      key: key ?? ('compacted' in topic.settings ? KEYS[0] : undefined),
    }))
  const { key_partitions: partitionCount } = await swarm.request('getTopic', { topic: topic.name })
  const partition = random.below(partitionCount)
  const sentAt = Date.now()
  const { baseOffset } = await send(swarm, kind, {
    topic: topic.name,
    compression: pick(random, [kafkajs.CompressionTypes.None, kafkajs.CompressionTypes.GZIP]),
    messages: contents.map(({ id, key = null, type }) => ({
      key,
      value: id,
      headers: { id, type },
      partition,
      timestamp: String(sentAt),
    })),
  })
  swarm.pairs.add(topic.name, [feature])
  if (kind.ending !== undefined) topic.hiddenCount += 1 + (kind.ending === 'abort' ? contents.length : 0)
  for (const [index, content] of contents.entries()) {
    const position = {
      partition: partitionName(topic.name, partition),
      offset: Number(baseOffset) + index,
      timestamp: sentAt,
      seenAt: Date.now(),
    }
    const subject = { topic: topic.name, message: content.id }
    swarm.journal.add(subject, `${feature} writes it at offset ${position.offset} of ${position.partition}`)
    if (kind.ending !== 'abort')
      addMessage(topic, { ...content, name: content.id, fields: {}, dueAt: sentAt, position })
  }
}

/** Each batch has a new producer, so that none is lost on a connection to a killed broker. */
async function send(
  { cluster }: Swarm,
  { idempotent, ending }: ProducerKind,
  record: ProducerRecord,
): Promise<RecordMetadata> {
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({
    idempotent,
    allowAutoTopicCreation: false,
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    ...(ending !== undefined && { transactionalId: record.topic }),
  })
  await producer.connect()
  try {
    if (ending === undefined) return (await producer.send(record))[0]!
    const transaction = await producer.transaction()
    const [receipt] = await transaction.send(record)
    await transaction[ending]()
    return receipt!
  } finally {
    await producer.disconnect()
  }
}
