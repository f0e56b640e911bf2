/** The process of one Kafka client library. It publishes single messages with acks=all on request. */
import { messageOf } from '@sluice/foundation'
import { closedLoop, type LoopResult } from '../closed-loop.js'
import { bodyOf } from '../peers/client/delivery-check.js'
import type { ClientResponse } from '../peers/client/protocol.js'

export type PublisherName = keyof typeof PUBLISHERS

/** An IPC message to this process. Its result is a `LoopResult`, which excludes one initial publish. */
export interface PublishRequest {
  readonly topic: string
  readonly inFlight: number
  readonly seconds: number
}

/** Sends one produce request. */
type Send = (topic: string, values: readonly Buffer[]) => Promise<unknown>
type Publish = (topic: string, value: Buffer) => Promise<unknown>

const IN_FLIGHT_MAX = 1000

const PUBLISHERS = {
  kafkajs: async () => separately(await openKafkajs()),
  '@platformatic/kafka': async () => separately(await openPlatformatic()),
  '@platformatic/kafka, concurrent publishes batched': async () => batched(await openPlatformatic()),
}

const [name, ...brokers] = process.argv.slice(2)
const opening = PUBLISHERS[name as PublisherName]()

async function openKafkajs(): Promise<Send> {
  const { default: kafkajs } = await import('kafkajs')
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  await producer.connect()
  return (topic, values) => producer.send({ topic, acks: -1, messages: values.map((value) => ({ value })) })
}

async function openPlatformatic(): Promise<Send> {
  const { Producer } = await import('@platformatic/kafka')
  const producer = new Producer({
    clientId: 'loadtest',
    bootstrapBrokers: brokers,
    maxInflights: IN_FLIGHT_MAX,
  })
  return (topic, values) => producer.send({ acks: -1, messages: values.map((value) => ({ topic, value })) })
}

/** Sends a request for each message, as both libraries do for concurrent calls. */
function separately(send: Send): Publish {
  return (topic, value) => send(topic, [value])
}

/** Sends the messages of one tick in one request. They must all have the same topic. */
function batched(send: Send): Publish {
  let open: { readonly values: Buffer[]; readonly sent: Promise<unknown> } | undefined
  return (topic, value) => {
    if (open === undefined) {
      const values: Buffer[] = []
      const sent = new Promise((resolve) => process.nextTick(resolve)).then(() => {
        open = undefined
        return send(topic, values)
      })
      open = { values, sent }
    }
    open.values.push(value)
    return open.sent
  }
}

async function measure({ topic, inFlight, seconds }: PublishRequest): Promise<LoopResult> {
  const publish = await opening
  const value = Buffer.from(bodyOf(0))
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
