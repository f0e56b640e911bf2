import { fileURLToPath } from 'node:url'
import type { Closers } from '@sluice/foundation'
import { fillTopic } from '../behind/filled-topic.js'
import { consumeWork } from '../bench/consume-work.js'
import type { MeasuredCluster } from '../bench/measured-cluster.js'
import { produceWork } from '../bench/produce-work.js'
import { sampleOf } from '../bench/sample.js'
import { CONSUME_SHAPES, PRODUCE_SHAPES } from '../bench/work-names.js'
import type { Work } from '../bench/work.js'
import { ChildProgram } from '../child-program.js'
import type { LoopResult } from '../closed-loop.js'
import { ClientProcess } from '../peers/client-process.js'
import type { ClientResponse } from '../peers/client/protocol.js'
import { rabbitmq } from '../peers/servers/rabbitmq.js'
import { publishWorkload } from '../peers/workloads.js'
import { checkStored, checkSucceeded, createTopic } from './kafka-topic.js'
import { consumeBatches, produceFile, writeInput } from './kcat.js'
import type { PublisherName, PublishRequest } from './publisher.js'
import { sized } from '../smoke.js'

export interface Contender {
  readonly name: string
  /** Returns the throughput in msg/s. @throws Error if a request fails, or the message counts are wrong */
  measure(seconds: number): Promise<number>
}

/** A workload in which the fastest Kafka client must reach a multiple of the baseline's throughput. */
export interface Comparison {
  readonly title: string
  readonly baseline: Contender
  readonly clients: readonly Contender[]
  readonly ratioMin: number
}

const PUBLISHERS: readonly PublisherName[] = ['kafkajs', '@platformatic/kafka']
/** The size of kcat's input: for each message in flight, and for batches. */
const INPUT_MESSAGES = { perInFlight: sized(500, 20), batched: sized(500_000, 5000) }
const RESPONSE_MARGIN_MS = 120_000
const STORED = { messages: sized(100_000, 5000), partitions: 1, batchMessages: 500 }

/** Starts RabbitMQ and the client processes, and returns the comparisons of single publishes. */
export async function publishComparisons(
  cluster: MeasuredCluster,
  closers: Closers,
  signal: AbortSignal,
): Promise<Comparison[]> {
  const deployment = await rabbitmq.start(closers, signal)
  const peer = new ClientProcess(rabbitmq.name)
  closers.add('the client of RabbitMQ', () => peer.stop())
  await peer.connect(deployment)
  const publishers = PUBLISHERS.map((name) => {
    const script = fileURLToPath(new URL('./publisher.js', import.meta.url))
    const child = new ChildProgram(script, { args: [name, ...cluster.kafkaBrokers] })
    closers.add(`the process of ${name}`, () => child.stop())
    return { name, child }
  })
  const comparisons: Comparison[] = []
  for (const inFlight of [1, 64]) {
    const workload = publishWorkload(inFlight)
    const input = await writeInput(inFlight * INPUT_MESSAGES.perInFlight, closers)
    // librdkafka's queue holds a message until it is acknowledged, so its size is the number in flight.
    const queue = `queue.buffering.max.messages=${inFlight}`
    comparisons.push({
      title: workload.title,
      baseline: {
        name: rabbitmq.title,
        measure: async (seconds) => (await peer.measure(workload, seconds)).messagesPerSecond!,
      },
      clients: [
        ...publishers.map(({ name, child }) => ({
          name,
          measure: (seconds: number) => publish(cluster, child, { inFlight, seconds }),
        })),
        {
          name: 'kcat, linger.ms=0',
          measure: (seconds) => produceFile(cluster, { input, settings: [queue, 'linger.ms=0'], seconds }),
        },
      ],
      ratioMin: 1,
    })
  }
  return comparisons
}

/** Fills a topic, and returns the comparisons with the batch workloads of `npm run bench`. */
export async function batchComparisons(
  cluster: MeasuredCluster,
  closers: Closers,
  signal: AbortSignal,
): Promise<Comparison[]> {
  const produce = PRODUCE_SHAPES.find(({ messagesPerCall }) => messagesPerCall > 1)!
  const consume = CONSUME_SHAPES.find(({ messagesPerCall }) => messagesPerCall > 1)!
  const input = await writeInput(INPUT_MESSAGES.batched, closers)
  const topic = await fillTopic(cluster.running, STORED, signal)
  const producer = (name: string, settings: readonly string[]): Contender => ({
    name,
    measure: (seconds) => produceFile(cluster, { input, settings, seconds }),
  })
  const { consumers } = consume
  return [
    {
      title: 'Batched produce',
      baseline: overHttp(produceWork(cluster, produce)),
      clients: [
        producer(`kcat, ${produce.messagesPerCall} per request, ${produce.connections} in flight`, [
          `batch.num.messages=${produce.messagesPerCall}`,
          `max.in.flight=${produce.connections}`,
        ]),
        producer('kcat, default batches, idempotent', ['enable.idempotence=true']),
      ],
      ratioMin: 1.5,
    },
    {
      title: 'Batched consume',
      baseline: overHttp(consumeWork(cluster, topic, consume)),
      clients: [
        {
          name: `kcat, ${consumers} consumers`,
          measure: (seconds) => consumeBatches(cluster, { topic, consumers, seconds }),
        },
      ],
      ratioMin: 2,
    },
  ]
}

async function publish(
  cluster: MeasuredCluster,
  child: ChildProgram,
  load: Omit<PublishRequest, 'topic'>,
): Promise<number> {
  const topic = await createTopic(cluster)
  const request: PublishRequest = { ...load, topic: topic.name }
  const response = await child.ask<ClientResponse<LoopResult>>(
    request,
    Math.ceil(load.seconds * 1000) + RESPONSE_MARGIN_MS,
  )
  if ('error' in response) throw new Error(response.error)
  const { result } = response
  checkSucceeded(result)
  await checkStored(cluster, topic, 1 + result.calls)
  return result.calls / result.seconds
}

function overHttp(work: Work): Contender {
  return {
    name: `HTTP ${work.title}`,
    async measure(seconds) {
      const { faults, messagesPerSecond } = await sampleOf(work, seconds)
      if (faults.length > 0) throw new Error(faults.join('; '))
      return messagesPerSecond
    },
  }
}
