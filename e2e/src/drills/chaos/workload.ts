import { setMaxListeners } from 'node:events'
import { delay, type Random } from '@sluice/foundation'
import { attempt } from '../../workload/request-outcome.js'
import type { ChaosCluster } from './chaos-cluster.js'
import { ConsumerReader } from '../../workload/consumer-reader.js'
import type {
  Acknowledgement,
  History,
  SentMessage,
  Violation,
  WrongResponse,
} from '../../workload/history.js'
import { kafkaClient } from '../../workload/kafka-client.js'
import { KafkaLane } from '../../workload/kafka-lane.js'
import { KafkaReader } from '../../workload/kafka-reader.js'
import { LeasedWorkers } from '../../workload/leased-workers.js'
import { MixedTransports } from '../../workload/mixed-transports.js'
import { ProducerLane } from '../../workload/producer-lane.js'
import { Registrar } from '../../workload/registrar.js'

/** The topic that Kafka clients share with HTTP clients. It has one Kafka producer for each partition. */
const SHARED = { topic: 'clicks', partitions: 2, lanes: 1, paceMs: 100 } as const
/**
 * The topic with five partitions exercises the read managers' skipping of empty partitions. The last topic has little
 * traffic and one partition, so its consumers often get empty responses.
 */
const TOPICS = [
  { topic: 'orders', partitions: 2, lanes: 4, paceMs: 20 },
  { topic: 'events', partitions: 2, lanes: 4, paceMs: 20 },
  { topic: 'audit', partitions: 5, lanes: 4, paceMs: 20 },
  SHARED,
  { topic: 'alarms', partitions: 1, lanes: 1, paceMs: 250 },
] as const
/**
 * The topic for leased workers. Each lane uses several keys, because messages with one key are delivered one at a time.
 */
const WORK = { topic: 'work', partitions: 5, lanes: 2, paceMs: 100, keys: 5, leaseMs: 3000 } as const
/** The topic with retention. It limits the message count, because clock faults would disturb an age limit. */
const KEPT = { topic: 'trail', partitions: 1, lanes: 3, paceMs: 40, messages: 300 } as const
/** A consumer pace that is slower than the producers, so that retention repeatedly overtakes the consumer. */
const SLOW_PACE_MS = 3000
const KEY_CONCURRENCY = 2
const BATCH_LANE = 4
const BATCH_MESSAGES = 8
const BATCH_PACE_MS = 200
const RETRY_MS = 200
const WATCH_MS = 1000
/** Clients that keep making progress for this multiple of the timeout without finishing are considered livelocked. */
const FINISH_LIMITS_MAX = 5

/** The clients of a run. They use both load balancers and both transports round robin, and record every outcome. */
export class Workload {
  readonly #api: MixedTransports
  readonly #lanes: (ProducerLane | KafkaLane)[] = []
  readonly #readers: (ConsumerReader | KafkaReader)[] = []
  readonly #workers: LeasedWorkers[] = []
  /** The consumers of the dead-letter topics, which must keep reading until the workers have finished. */
  readonly #deadLetterReaders: ConsumerReader[] = []
  readonly #registrar: Registrar
  readonly #wrongResponses: WrongResponse[] = []
  readonly #acknowledged: Acknowledgement[] = []
  readonly #stopProducing = new AbortController()
  readonly #drain = new AbortController()
  readonly #worked = new AbortController()
  readonly #giveUp = new AbortController()
  #producing: Promise<unknown> = Promise.resolve()
  #reading: Promise<unknown> = Promise.resolve()
  #working: Promise<unknown> = Promise.resolve()
  #readingDeadLetters: Promise<unknown> = Promise.resolve()

  private constructor(api: MixedTransports) {
    // All clients listen to the same signals.
    const ends = [this.#stopProducing, this.#drain, this.#worked, this.#giveUp]
    setMaxListeners(0, ...ends.map(({ signal }) => signal))
    this.#api = api
    this.#registrar = new Registrar({
      api,
      onWrongResponse: (response) => this.#wrongResponses.push(response),
      onProducer: async (topic, producerId) => {
        const lane = this.#lane({
          topic,
          producerId,
          name: `meta-p${producerId}`,
          messagesPerCall: 1,
          paceMs: 0,
          key: undefined,
        })
        await lane.runOnce(this.#stopProducing.signal)
      },
    })
  }

  static async start(
    { ports, kafkaBrokers }: Pick<ChaosCluster, 'ports' | 'kafkaBrokers'>,
    random: Random,
  ): Promise<Workload> {
    const api = new MixedTransports(...ports)
    for (const { topic, partitions } of TOPICS)
      await api.must('POST', '/topics', { topic_name: topic, partitions })
    await api.must('POST', '/topics', {
      topic_name: KEPT.topic,
      partitions: KEPT.partitions,
      retention_messages: KEPT.messages,
    })
    await api.must('POST', '/topics', { topic_name: WORK.topic, partitions: WORK.partitions })
    const workload = new Workload(api)
    await workload.#makeClients(random)
    await workload.#makeWorkers(random)
    workload.#makeKafkaClients(kafkaBrokers)
    workload.#producing = Promise.all([
      ...workload.#lanes.map((lane) => lane.run(workload.#stopProducing.signal, workload.#giveUp.signal)),
      workload.#registrar.run(workload.#stopProducing.signal),
    ])
    workload.#reading = Promise.all([
      ...workload.#readers.map((reader) => reader.run(workload.#drain.signal, workload.#giveUp.signal)),
      workload.#readStrictly(random),
    ])
    workload.#working = Promise.all(
      workload.#workers.map((workers) => workers.run(workload.#drain.signal, workload.#giveUp.signal)),
    )
    workload.#readingDeadLetters = Promise.all(
      workload.#deadLetterReaders.map((reader) =>
        reader.run(workload.#worked.signal, workload.#giveUp.signal),
      ),
    )
    return workload
  }

  get acknowledged(): readonly Acknowledgement[] {
    return this.#acknowledged
  }

  /**
   * Stops producing, completes the requests in flight, and lets all consumers read to the end.
   * @param limitMs the longest allowed time without progress
   * @returns false on timeout
   */
  async finish(limitMs: number): Promise<boolean> {
    const startedMs = performance.now()
    let [steps, steppedMs] = [this.#steps(), startedMs]
    const watch = setInterval(() => {
      const now = performance.now()
      if (this.#steps() > steps) [steps, steppedMs] = [this.#steps(), now]
      if (now - steppedMs > limitMs || now - startedMs > limitMs * FINISH_LIMITS_MAX)
        this.#giveUp.abort(new Error('the clients did not finish in time'))
    }, WATCH_MS)
    this.#stopProducing.abort(new Error('the run is over'))
    await this.#producing
    this.#drain.abort(new Error('everything is sent'))
    await Promise.all([this.#reading, this.#working])
    this.#worked.abort(new Error('all work is done'))
    await this.#readingDeadLetters
    clearInterval(watch)
    return !this.#giveUp.signal.aborted
  }

  /** Returns a counter that increases whenever a client makes progress. Empty responses do not count. */
  #steps(): number {
    let steps = this.#acknowledged.length
    for (const { doneCount } of this.#workers) steps += doneCount
    for (const { history } of [...this.#readers, ...this.#deadLetterReaders])
      for (const { kind } of history.events) if (kind !== 'empty') steps++
    return steps
  }

  checkCoverage(): readonly Violation[] {
    return this.#api.checkCoverage()
  }

  history(): History {
    return {
      sent: this.#lanes.flatMap((lane) => lane.sent),
      consumers: [...this.#readers, ...this.#deadLetterReaders].map((reader) => reader.history),
      leased: this.#workers.map(({ history }) => history),
      registrations: this.#registrar.registrations,
      wrongResponses: this.#wrongResponses,
      kept: new Map([[KEPT.topic, KEPT.messages]]),
    }
  }

  close(): void {
    this.#giveUp.abort(new Error('closed'))
    this.#stopProducing.abort(new Error('closed'))
    this.#drain.abort(new Error('closed'))
    this.#worked.abort(new Error('closed'))
    this.#api.close()
  }

  async #makeClients(random: Random): Promise<void> {
    for (const [number, { topic, lanes, paceMs }] of [...TOPICS, KEPT].entries()) {
      const producerId = await this.#api.registerProducer(topic)
      for (let lane = 1; lane <= lanes; lane++) {
        const name = `${topic}-p${producerId}-l${lane}`
        const isBatch = lane === BATCH_LANE
        this.#lane({
          topic,
          producerId,
          name,
          messagesPerCall: isBatch ? BATCH_MESSAGES : 1,
          paceMs: isBatch ? BATCH_PACE_MS : paceMs,
          key: lane % 2 === 0 ? name : undefined,
        })
      }
      for (const ack of ['auto', 'manual'] as const) {
        const body = await this.#api.must('POST', '/consumer/register', { topic_name: topic, ack })
        this.#readers.push(
          new ConsumerReader({
            api: this.#api,
            name: `${topic}-c${number}-${ack}`,
            topic,
            consumerId: body['consumer_id'] as number,
            ack,
            paceMs: topic === KEPT.topic ? SLOW_PACE_MS : 0,
            random,
            onWrongResponse: (response) => this.#wrongResponses.push(response),
          }),
        )
      }
    }
  }

  #makeKafkaClients(brokers: readonly string[]): void {
    const { topic, partitions, paceMs } = SHARED
    const kafka = kafkaClient(brokers)
    for (let partition = 0; partition < partitions; partition++) {
      const name = `${topic}-kafka-l${partition + 1}`
      this.#lanes.push(
        new KafkaLane({
          kafka,
          name,
          topic,
          partition,
          messagesPerCall: partition === 0 ? 1 : BATCH_MESSAGES,
          paceMs,
          key: partition === 0 ? name : undefined,
          onAcknowledged: (count, atMs) => this.#acknowledged.push({ lane: name, atMs, count }),
          onWrongResponse: (response) => this.#wrongResponses.push(response),
        }),
      )
    }
    const sent = (): readonly SentMessage[] =>
      this.#lanes.flatMap((lane) => lane.sent).filter((message) => message.topic === topic)
    this.#readers.push(new KafkaReader({ kafka, name: `${topic}-kafka`, topic, sent }))
  }

  async #makeWorkers(random: Random): Promise<void> {
    const { topic, leaseMs, keys, lanes, paceMs } = WORK
    const producerId = await this.#api.registerProducer(topic)
    const sent = Array.from({ length: lanes }, (_, i) => {
      const name = `${topic}-p${producerId}-l${i + 1}`
      return this.#lane({
        topic,
        producerId,
        name,
        messagesPerCall: 1,
        paceMs,
        key: name,
        keyCount: keys,
      })
    })
    for (const order of ['any', 'key', 'fair'] as const) {
      const hasJobs = order !== 'key'
      const keyConcurrency = order === 'fair' ? KEY_CONCURRENCY : undefined
      const name = `${topic}-${order}`
      const deadLetterTopic = `${name}-dead`
      await this.#api.must('POST', '/topics', { topic_name: deadLetterTopic, partitions: 1 })
      const { consumer_id: consumerId } = await this.#api.must('POST', '/consumer/register', {
        topic_name: topic,
        group: hasJobs ? name : undefined,
        ack: 'each',
        key_concurrency: keyConcurrency,
        order,
        lease_ms: leaseMs,
        dead_letter_topic: deadLetterTopic,
      })
      const common = {
        api: this.#api,
        random,
        onWrongResponse: (response: WrongResponse) => this.#wrongResponses.push(response),
      }
      const reader = new ConsumerReader({
        ...common,
        name: deadLetterTopic,
        topic: deadLetterTopic,
        ack: 'auto',
        consumerId: await this.#api.registerConsumer(deadLetterTopic),
      })
      this.#deadLetterReaders.push(reader)
      this.#workers.push(
        new LeasedWorkers({
          ...common,
          name,
          topic,
          deadLetterTopic,
          order,
          keyConcurrency,
          hasJobs,
          leaseMs,
          consumerId: consumerId as number,
          sent: () => sent.flatMap((lane) => lane.sent),
          deadLetters: () =>
            new Set(
              reader.history.events.flatMap((event) => (event.kind === 'delivered' ? event.value : [])),
            ),
        }),
      )
    }
  }

  /** Runs a consumer that does not allow gaps, and replaces it each time retention overtakes it. */
  async #readStrictly(random: Random): Promise<void> {
    for (let number = 1; !this.#giveUp.signal.aborted; number++) {
      const body = { topic_name: KEPT.topic, auto_offset_reset: 'none' }
      const outcome = await attempt(this.#api, '/consumer/register', body)
      if (outcome.kind !== 'success') {
        await delay(RETRY_MS, this.#giveUp.signal).catch(() => undefined)
        continue
      }
      const reader = new ConsumerReader({
        api: this.#api,
        name: `${KEPT.topic}-strict-${number}`,
        topic: KEPT.topic,
        consumerId: outcome.body['consumer_id'] as number,
        ack: 'auto',
        isStrict: true,
        isLate: true,
        paceMs: SLOW_PACE_MS,
        random,
        onWrongResponse: (response) => this.#wrongResponses.push(response),
      })
      this.#readers.push(reader)
      await reader.run(this.#drain.signal, this.#giveUp.signal)
      if (reader.history.end !== 'refused') return
    }
  }

  #lane(lane: {
    readonly topic: string
    readonly producerId: number
    readonly name: string
    readonly messagesPerCall: number
    readonly paceMs: number
    readonly key: string | undefined
    readonly keyCount?: number
  }): ProducerLane {
    const made = new ProducerLane({
      ...lane,
      api: this.#api,
      knownBy: lane.messagesPerCall > 1 ? 'idempotency-key' : 'message-id',
      onAcknowledged: (count, atMs) => this.#acknowledged.push({ lane: lane.name, atMs, count }),
      onWrongResponse: (response) => this.#wrongResponses.push(response),
    })
    this.#lanes.push(made)
    return made
  }
}
