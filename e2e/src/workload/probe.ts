import type { Sluice } from '@sluice/client'
import { delay, messageOf, type Random } from '@sluice/foundation'
import kafkajs from 'kafkajs'
import type { Series, Wait } from './waits.js'
import type { Violation } from './history.js'
import { idempotentProducer, rejectionOf } from './kafka-client.js'

/** A client that publishes to one topic and consumes it. */
interface ProbeClient {
  /** Resolves once the message is acknowledged. Partitions are numbered from 1. */
  publish(partition: number, value: string): Promise<unknown>
  consume(onValue: (value: string) => void): Promise<void>
}

interface Lane {
  readonly partition: number
  readonly publishes: Wait[]
  readonly deliveries: Wait[]
}

const PROBE_PARTITIONS = [1, 2, 3]
/** The mean pause between a partition's messages. */
const PACE_MS = 2000
const RETRY_MS = 100
/** The default of librdkafka and of the Java client. */
const FETCH_WAIT_MS = 500

/** Times the publishing and delivery of one message after another in each partition of a topic. */
export class Probe {
  readonly topic: string
  /** The errors that reached the application. */
  readonly failures: Violation[] = []
  readonly #client: ProbeClient
  readonly #lanes: readonly Lane[] = PROBE_PARTITIONS.map((partition) => ({
    partition,
    publishes: [],
    deliveries: [],
  }))

  constructor(topic: string, client: ProbeClient) {
    this.topic = topic
    this.#client = client
  }

  get series(): readonly Series[] {
    return this.#lanes.flatMap(({ partition, publishes, deliveries }) => [
      { name: `publishing to ${this.topic}.${partition}`, waits: publishes },
      { name: `delivery from ${this.topic}.${partition}`, waits: deliveries },
    ])
  }

  start(random: Random): void {
    const fail = (error: unknown): void =>
      void this.failures.push({ check: 'client-error', detail: `${this.topic}: ${messageOf(error)}` })
    for (const lane of this.#lanes) this.#publish(lane, random).catch(fail)
    this.#client
      .consume((value) => {
        const [partition, number] = value.split('#').map(Number)
        this.#lanes[partition! - 1]!.deliveries[number!]!.doneMs ??= performance.now()
      })
      .catch(fail)
  }

  /** Checks that a new consumer receives every acknowledged message once, and in order. */
  async replay(sluice: Sluice): Promise<readonly Violation[]> {
    const counts = this.#lanes.map(({ publishes }) => publishes.filter(({ doneMs }) => doneMs).length)
    const values: string[] = []
    for await (const { text } of sluice.subscribe(this.topic, { follow: false })) values.push(text)
    return this.#lanes.flatMap(({ partition }, i) => {
      const own = values.filter((value) => value.startsWith(`${partition}#`))
      const wrong = own.findIndex((value, number) => value !== `${partition}#${number}`)
      if (wrong === -1 && own.length >= counts[i]!) return []
      const what = wrong === -1 ? `${own.length} of ${counts[i]} messages` : `${own[wrong]} in place ${wrong}`
      return { check: 'lost', detail: `${this.topic}.${partition} has ${what}` }
    })
  }

  async #publish({ partition, publishes, deliveries }: Lane, random: Random): Promise<never> {
    for (let number = 0; ; number++) {
      await delay(PACE_MS * (0.5 + random.next()))
      const fromMs = performance.now()
      publishes.push({ fromMs })
      deliveries.push({ fromMs })
      await this.#client.publish(partition, `${partition}#${number}`)
      publishes[number]!.doneMs = performance.now()
    }
  }
}

export function libraryProbe(sluice: Sluice, topic: string, mode: 'subscribe' | 'work'): Probe {
  return new Probe(topic, {
    publish: (partition, value) => sluice.publish(topic, value, { partition }),
    consume: async (onValue) => {
      if (mode === 'work') await sluice.work(topic, { onError: () => undefined }, ({ text }) => onValue(text))
      else for await (const { text } of sluice.subscribe(topic)) onValue(text)
    },
  })
}

/** Each partition has its own producer, because KafkaJS keeps its sequence numbers only with one request in flight. */
export function kafkaProbe(brokers: string[], key: string, topic: string): Probe {
  const sasl = { mechanism: 'plain', username: 'probe', password: key } as const
  const kafka = new kafkajs.Kafka({ brokers, sasl, logLevel: kafkajs.logLevel.NOTHING })
  const producers = PROBE_PARTITIONS.map(() => idempotentProducer(kafka))
  return new Probe(topic, {
    publish: async (partition, value) => {
      const producer = producers[partition - 1]!
      const send = async (): Promise<boolean> => {
        await producer.connect()
        return (await producer.send({ topic, messages: [{ value, partition: partition - 1 }] })).length > 0
      }
      while (!(await send().catch(falseIfRetriable))) await delay(RETRY_MS)
    },
    consume: async (onValue) => {
      const consumer = kafka.consumer({
        groupId: topic,
        maxWaitTimeInMs: FETCH_WAIT_MS,
      })
      await consumer.connect()
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({
        eachMessage: ({ message }) => {
          onValue(String(message.value))
          return Promise.resolve()
        },
      })
    },
  })
}

function falseIfRetriable(error: unknown): false {
  if (rejectionOf(error) !== undefined) throw error
  return false
}
