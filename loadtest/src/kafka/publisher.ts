/** The process of one Kafka client library. It publishes single messages with acks=all on request. */
import { messageOf } from '@sluice/foundation'
import { closedLoop, type LoopResult } from '../closed-loop.js'
import { Payloads } from '../peers/client/payloads.js'
import type { ClientResponse } from '../peers/client/protocol.js'
import { SMALL_BYTES } from '../peers/workloads.js'

export type PublisherName = keyof typeof PUBLISHERS

/** An IPC message to this process. Its result is a `LoopResult`, which excludes one initial publish. */
export interface PublishRequest {
  readonly topic: string
  readonly inFlight: number
  readonly seconds: number
}

/** Sends one produce request. Neither library batches concurrent calls. */
type Publish = (topic: string, value: Buffer) => Promise<unknown>

const IN_FLIGHT_MAX = 1000

const PUBLISHERS = { kafkajs: openKafkajs, '@platformatic/kafka': openPlatformatic }

const [name, ...brokers] = process.argv.slice(2)
const opening = PUBLISHERS[name as PublisherName]()

async function openKafkajs(): Promise<Publish> {
  const { default: kafkajs } = await import('kafkajs')
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  return (topic, value) => producer.send({ topic, acks: -1, messages: [{ value }] })
}

async function openPlatformatic(): Promise<Publish> {
  const { Producer } = await import('@platformatic/kafka')
  const producer = new Producer({
    clientId: 'loadtest',
    bootstrapBrokers: brokers,
    maxInflights: IN_FLIGHT_MAX,
  })
  return (topic, value) => producer.send({ acks: -1, messages: [{ topic, value }] })
}

async function measure({ topic, inFlight, seconds }: PublishRequest): Promise<LoopResult> {
  const publish = await opening
  const value = Buffer.from(new Payloads(SMALL_BYTES, SMALL_BYTES).bodyOf(0))
  await publish(topic, value)
  return closedLoop({ inFlight, seconds }, () => publish(topic, value))
}

process.once('disconnect', () => process.exit())
process.on('message', (request: PublishRequest) => {
  const send = (response: ClientResponse<LoopResult>): void => void process.send?.(response)
  measure(request).then(
    (result) => send({ result }),
    (error: unknown) => send({ error: messageOf(error) }),
  )
})
