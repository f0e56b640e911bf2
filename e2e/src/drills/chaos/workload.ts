import type { JobOptionFields } from '@sluice/domain'
import { delay, type Random } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { attempt } from '../../workload/request-outcome.js'
import type { ChaosCluster } from './chaos-cluster.js'
import { ConsumerReader, type ReaderOptions } from '../../workload/consumer-reader.js'
import type {
  Acknowledgement,
  History,
  LeasedHistory,
  SentMessage,
  Violation,
  WrongResponse,
} from '../../workload/history.js'
import { kafkaClient } from '../../workload/kafka-client.js'
import { KafkaLane } from '../../workload/kafka-lane.js'
import { KafkaReader } from '../../workload/kafka-reader.js'
import { LeasedWorkers } from '../../workload/leased-workers.js'
import { MixedTransports } from '../../workload/mixed-transports.js'
import { type LaneOptions, ProducerLane } from '../../workload/producer-lane.js'
import { Registrar } from '../../workload/registrar.js'
import { LibraryLane } from '../../workload/library-lane.js'
import { LibraryReader } from '../../workload/library-reader.js'
import type { Pacer } from '../../workload/pacer.js'
import { readStream } from '../../workload/stream-session.js'
import { TRANSACTION_TOPICS, TransactionClients } from '../../workload/transactions/clients.js'
import { type ClientSet, FULL_MIX, type WorkloadMix } from './workload-mix.js'

interface WorkloadParts {
  readonly cluster: Pick<ChaosCluster, 'ports' | 'kafkaBrokers'>
  readonly mix: WorkloadMix
  readonly pacer: Pacer
  readonly random: Random
}

interface TopicShape {
  readonly topic: string
  readonly partitions: number
  readonly lanes: number
  readonly paceMs: number
  readonly optionsOf?: LaneOptions['optionsOf']
}

/** The topic that Kafka clients share with HTTP clients. It has one Kafka producer for each partition. */
const SHARED = { topic: 'clicks', partitions: 2, lanes: 1, paceMs: 100 } as const
const LIBRARY = { topic: 'library', partitions: 2, lanes: 2, paceMs: 200, inFlight: 3 } as const
const STREAMED = { topic: 'feed', partitions: 2, lanes: 1, paceMs: 100 } as const
/**
 * The topic with five partitions exercises the read managers' skipping of empty partitions. The last topic has little
 * traffic and one partition, so its consumers often get empty responses.
 */
const TOPICS = {
  orders: { partitions: 2, lanes: 4, paceMs: 20 },
  events: { partitions: 2, lanes: 4, paceMs: 20 },
  audit: { partitions: 5, lanes: 4, paceMs: 20 },
  alarms: { partitions: 1, lanes: 1, paceMs: 250 },
} as const
/** The topic for leased workers. */
const WORK = { topic: 'work', partitions: 5, lanes: 2, paceMs: 100, leaseMs: 3000 } as const
/** The topic with retention. It limits the message count, because clock faults would disturb an age limit. */
const KEPT = { topic: 'trail', partitions: 1, lanes: 3, paceMs: 40 } as const
/** A consumer pace that is slower than the producers, so that retention repeatedly overtakes the consumer. */
const SLOW_PACE_MS = 3000
const KEY_CONCURRENCY = 2
const STALLS_MAX = 1
const BATCH_LANE = 4
const BATCH_MESSAGES = 8
const BATCH_PACE_MS = 200
const RETRY_MS = 200
const SETUP_LIMIT_MS = 60_000
const WATCH_MS = 1000
/** Clients that keep making progress for this multiple of the timeout without finishing are considered livelocked. */
const FINISH_LIMITS_MAX = 5

/**
 * The clients of a run. They use both load balancers and both transports round robin, and record every outcome.
 *
 * The clients use HTTP, the WebSocket connection, streams and Kafka's protocol. They cover all acknowledgement modes, key
 * and fair order, retention, dead letters, job results, cancellation and transactions.
 */
export class Workload {
  readonly #parts: WorkloadParts
  readonly #api: MixedTransports
  readonly #lanes: (ProducerLane | KafkaLane | LibraryLane)[] = []
  readonly #readers: (ConsumerReader | KafkaReader | LibraryReader)[] = []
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
  readonly #producing: Promise<void>[] = []
  readonly #reading: Promise<void>[] = []
  readonly #readingDeadLetters: Promise<void>[] = []
  /** The options that every client takes. */
  readonly #common: Pick<ReaderOptions, 'random' | 'onWrongResponse'> & {
    readonly api: MixedTransports
    readonly pacer: Pacer
  }
  #transactions: TransactionClients | undefined

  constructor(parts: WorkloadParts) {
    const { cluster, pacer, random } = parts
    this.#parts = parts
    this.#api = new MixedTransports(...cluster.ports)
    this.#common = {
      api: this.#api,
      pacer,
      random,
      onWrongResponse: (response) => this.#wrongResponses.push(response),
    }
    this.#registrar = new Registrar({
      ...this.#common,
      onProducer: async (topic, producerId) => {
        const lane = this.#httpLane({
          topic,
          producerId,
          name: `meta-p${producerId}`,
          messagesPerCall: 1,
          paceMs: 0,
          key: undefined,
        })
        this.#lanes.push(lane)
        await lane.runOnce(this.#stopProducing.signal)
      },
    })
  }

  async startClients(): Promise<void> {
    for (const clients of new Set(this.#parts.mix.clients)) await this.#start(clients)
    // No fault may go without load, even if only the registrar runs.
    if (this.#readers.length + this.#workers.length === 0) await this.#start('alarms')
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
    await Promise.all(this.#producing)
    this.#drain.abort(new Error('everything is sent'))
    await Promise.all(this.#reading)
    this.#worked.abort(new Error('all work is done'))
    await Promise.all(this.#readingDeadLetters)
    clearInterval(watch)
    return !this.#giveUp.signal.aborted
  }

  /** Returns a counter that increases whenever a client makes progress. Empty responses do not count. */
  #steps(): number {
    let steps = this.#acknowledged.length + (this.#transactions?.readCount ?? 0)
    for (const { doneCount } of this.#workers) steps += doneCount
    for (const { history } of [...this.#readers, ...this.#deadLetterReaders])
      for (const { kind } of history.events) if (kind !== 'empty') steps++
    return steps
  }

  checkCoverage(): readonly Violation[] {
    if (this.#acknowledged.length === 0) return [{ check: 'coverage', detail: 'no message was acknowledged' }]
    return this.#parts.mix === FULL_MIX ? this.#api.checkCoverage() : []
  }

  history(): History {
    return {
      sent: this.#lanes.flatMap((lane) => lane.sent),
      consumers: [...this.#readers, ...this.#deadLetterReaders].map((reader) => reader.history),
      leased: this.#workers.map(({ history }) => history),
      transactions: this.#transactions?.history,
      registrations: this.#registrar.registrations,
      wrongResponses: this.#wrongResponses,
      kept: new Map([[KEPT.topic, this.#parts.mix.keptMessages]]),
    }
  }

  close(): void {
    this.#giveUp.abort(new Error('closed'))
    this.#stopProducing.abort(new Error('closed'))
    this.#drain.abort(new Error('closed'))
    this.#worked.abort(new Error('closed'))
    this.#api.close()
  }

  async #start(clients: ClientSet): Promise<void> {
    switch (clients) {
      case 'orders':
      case 'events':
      case 'audit':
      case 'alarms':
        return this.#startHttpClients({ topic: clients, ...TOPICS[clients] })
      case 'retention':
        await this.#startHttpClients(KEPT)
        this.#reading.push(this.#readStrictly())
        return
      case 'registrar':
        this.#producing.push(this.#registrar.run(this.#stopProducing.signal))
        return
      case 'library':
        return this.#startLibraryClients()
      case 'streams':
        return this.#startStreams()
      case 'kafka':
        return this.#startKafkaClients()
      case 'transactions':
        return this.#startTransactions()
      case 'any':
      case 'key':
      case 'fair':
        return this.#startWorkers(clients)
      case 'urgent':
        await this.#startWorkers('any', STALLS_MAX)
        return this.#startProducers({ ...WORK, optionsOf: jobOptionsOf }, this.#parts.mix.keys)
    }
  }

  async #startHttpClients(shape: TopicShape): Promise<void> {
    const { topic } = shape
    await this.#createTopic(shape)
    for (const ack of ['auto', 'manual'] as const) {
      const consumerId = await this.#register('consumer', topic, { ack })
      const paceMs = topic === KEPT.topic ? SLOW_PACE_MS : 0
      this.#read(
        new ConsumerReader({ ...this.#common, name: `${topic}-${ack}`, topic, consumerId, ack, paceMs }),
      )
    }
    await this.#startProducers(shape)
  }

  async #startProducers({ topic, lanes, paceMs, optionsOf }: TopicShape, keyCount = 1): Promise<void> {
    const producerId = await this.#register('producer', topic)
    for (let lane = 1; lane <= lanes; lane++) {
      const name = `${topic}-p${producerId}-l${lane}`
      const isBatch = lane === BATCH_LANE
      this.#produce(
        this.#httpLane({
          topic,
          producerId,
          name,
          messagesPerCall: isBatch ? BATCH_MESSAGES : 1,
          paceMs: isBatch ? BATCH_PACE_MS : paceMs,
          key: topic === WORK.topic || lane % 2 === 0 ? name : undefined,
          keyCount,
          optionsOf,
        }),
      )
    }
  }

  async #startLibraryClients(): Promise<void> {
    const { topic, lanes, paceMs } = LIBRARY
    await this.#createTopic(LIBRARY)
    const urls = this.#urls()
    for (let lane = 1; lane <= lanes; lane++) {
      const name = `${topic}-l${lane}`
      const key = lane % 2 === 0 ? name : undefined
      this.#produce(
        new LibraryLane({
          ...this.#laneOptions(name),
          urls,
          topic,
          paceMs,
          key,
          messagesPerCall: LIBRARY.inFlight,
        }),
      )
    }
    this.#read(
      new LibraryReader({
        ...this.#common,
        urls,
        name: `${topic}-subscriber`,
        topic,
        sent: () => this.#sentTo(topic),
      }),
    )
  }

  async #startStreams(): Promise<void> {
    const { topic } = STREAMED
    const { cluster, random } = this.#parts
    await this.#createTopic(STREAMED)
    const consumerId = await this.#register('consumer', topic, { ack: 'manual' })
    this.#read(
      new ConsumerReader({
        ...this.#common,
        name: `${topic}-stream`,
        topic,
        consumerId,
        ack: 'manual',
        paceMs: RETRY_MS,
        stream: () => readStream({ ports: cluster.ports, topic, consumerId, random }),
      }),
    )
    await this.#startProducers(STREAMED)
  }

  async #startKafkaClients(): Promise<void> {
    const { topic, partitions, paceMs } = SHARED
    await this.#startHttpClients(SHARED)
    const kafka = kafkaClient(this.#parts.cluster.kafkaBrokers)
    for (let partition = 0; partition < partitions; partition++) {
      const name = `${topic}-kafka-l${partition + 1}`
      this.#produce(
        new KafkaLane({
          ...this.#laneOptions(name),
          kafka,
          topic,
          partition,
          messagesPerCall: partition === 0 ? 1 : BATCH_MESSAGES,
          paceMs,
          key: partition === 0 ? name : undefined,
        }),
      )
    }
    this.#read(new KafkaReader({ kafka, name: `${topic}-kafka`, topic, sent: () => this.#sentTo(topic) }))
  }

  async #startTransactions(): Promise<void> {
    for (const topic of TRANSACTION_TOPICS) await this.#createTopic(topic)
    this.#transactions = new TransactionClients({
      ...this.#common,
      brokers: this.#parts.cluster.kafkaBrokers,
      urls: this.#urls(),
      paddingLength: this.#parts.mix.paddingLength,
      hasLongTransactions: this.#parts.mix.hasLongTransactions === true,
      stop: this.#stopProducing.signal,
      giveUp: this.#giveUp.signal,
    })
    this.#reading.push(this.#transactions.run())
  }

  async #startWorkers(order: LeasedHistory['order'], stallsMax?: number): Promise<void> {
    const { topic, leaseMs } = WORK
    if (this.#workers.length === 0) {
      await this.#createTopic(WORK)
      await this.#startProducers(WORK, this.#parts.mix.keys)
    }
    const hasJobs = order !== 'key'
    const keyConcurrency = order === 'fair' ? KEY_CONCURRENCY : undefined
    const name = `${topic}-${stallsMax === undefined ? order : 'urgent'}`
    const deadLetterTopic = `${name}-dead`
    await this.#createTopic({ topic: deadLetterTopic, partitions: 1 })
    const consumerId = await this.#register('consumer', topic, {
      group: hasJobs ? name : undefined,
      ack: 'each',
      key_concurrency: keyConcurrency,
      order,
      lease_ms: leaseMs,
      max_deliveries: 5,
      retry_delay_ms: 0,
      max_stalls: stallsMax,
      dead_letter_topic: deadLetterTopic,
    })
    const reader = new ConsumerReader({
      ...this.#common,
      name: deadLetterTopic,
      topic: deadLetterTopic,
      ack: 'auto',
      consumerId: await this.#register('consumer', deadLetterTopic),
    })
    this.#deadLetterReaders.push(reader)
    this.#readingDeadLetters.push(reader.run(this.#worked.signal, this.#giveUp.signal))
    const workers = new LeasedWorkers({
      ...this.#common,
      name,
      topic,
      deadLetterTopic,
      order,
      keyConcurrency,
      hasJobs,
      startsAtOnce: stallsMax === undefined ? undefined : true,
      leaseMs,
      consumerId,
      poisonEvery: this.#parts.mix.poisonEvery,
      sent: () => this.#sentTo(topic),
      deadLetters: () =>
        new Set(reader.history.events.flatMap((event) => (event.kind === 'delivered' ? event.value : []))),
    })
    this.#workers.push(workers)
    this.#reading.push(workers.run(this.#drain.signal, this.#giveUp.signal))
  }

  /** Runs a consumer that does not allow gaps, and replaces it each time retention overtakes it. */
  async #readStrictly(): Promise<void> {
    for (let number = 1; !this.#giveUp.signal.aborted; number++) {
      const body = { topic_name: KEPT.topic, auto_offset_reset: 'none' }
      const outcome = await attempt(this.#api, '/consumer/register', body)
      if (outcome.kind !== 'success') {
        await delay(RETRY_MS, this.#giveUp.signal).catch(() => undefined)
        continue
      }
      const reader = new ConsumerReader({
        ...this.#common,
        name: `${KEPT.topic}-strict-${number}`,
        topic: KEPT.topic,
        consumerId: outcome.body['consumer_id'] as number,
        ack: 'auto',
        isStrict: true,
        isLate: true,
        paceMs: SLOW_PACE_MS,
      })
      this.#readers.push(reader)
      await reader.run(this.#drain.signal, this.#giveUp.signal)
      if (reader.history.end !== 'refused') return
    }
  }

  /** Retries, because clients may start just after a fault. */
  async #createTopic({ topic, partitions }: Pick<TopicShape, 'topic' | 'partitions'>): Promise<void> {
    const kept = topic === KEPT.topic ? this.#parts.mix.keptMessages : undefined
    const body = { topic_name: topic, partitions, growth: 'default', retention_messages: kept }
    await eventually(async () => {
      const response = await this.#api.post('/topics', body)
      if (response.status >= 300 && response.body['code'] !== 'TOPIC_EXISTS')
        throw new Error(JSON.stringify(response.body))
    }, SETUP_LIMIT_MS)
  }

  async #register(kind: 'producer' | 'consumer', topic: string, fields: object = {}): Promise<number> {
    const body = await eventually(
      () => this.#api.must('POST', `/${kind}/register`, { topic_name: topic, ...fields }),
      SETUP_LIMIT_MS,
    )
    return body[`${kind}_id`] as number
  }

  #produce(lane: ProducerLane | KafkaLane | LibraryLane): void {
    this.#lanes.push(lane)
    this.#producing.push(lane.run(this.#stopProducing.signal, this.#giveUp.signal))
  }

  #read(reader: ConsumerReader | KafkaReader | LibraryReader): void {
    this.#readers.push(reader)
    this.#reading.push(reader.run(this.#drain.signal, this.#giveUp.signal))
  }

  #urls(): readonly string[] {
    return this.#parts.cluster.ports.map((port) => `http://127.0.0.1:${port}`)
  }

  #sentTo(topic: string): readonly SentMessage[] {
    return this.#lanes.flatMap(({ sent }) => (sent[0]?.topic === topic ? sent : []))
  }

  #laneOptions(
    name: string,
  ): Required<
    Pick<LaneOptions, 'name' | 'paddingLength' | 'api' | 'pacer' | 'onAcknowledged' | 'onWrongResponse'>
  > {
    return {
      ...this.#common,
      name,
      paddingLength: this.#parts.mix.paddingLength,
      onAcknowledged: (count, atMs) => this.#acknowledged.push({ lane: name, atMs, count }),
    }
  }

  #httpLane(lane: Omit<LaneOptions, 'api' | 'knownBy' | 'onAcknowledged' | 'onWrongResponse'>): ProducerLane {
    const knownBy = lane.messagesPerCall > 1 ? 'idempotency-key' : 'message-id'
    return new ProducerLane({ ...lane, ...this.#laneOptions(lane.name), knownBy })
  }
}

/** The periods have no common factor, so that all combinations occur. */
function jobOptionsOf(number: number): JobOptionFields {
  return {
    priority: (number % 5) - 2,
    ...(number % 3 === 0 && { max_deliveries: 1 + (number % 7), retry_delay_ms: RETRY_MS }),
  }
}
