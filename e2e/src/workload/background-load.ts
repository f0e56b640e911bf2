import { SeededRandom } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import type { Api } from '../harness/api.js'
import { ConsumerReader } from './consumer-reader.js'
import type {
  Acknowledgement,
  ConsumerHistory,
  Place,
  SentMessage,
  StoredMessage,
  WrongResponse,
} from './history.js'
import { type LaneShape, ProducerLane } from './producer-lane.js'

const TIMEOUT_MS = 60_000
/** Single small messages without retries, so that every failure is visible. */
const DEFAULT_LANE: LaneShape = {
  messagesPerCall: 1,
  paceMs: 0,
  key: undefined,
  knownBy: 'nothing',
  paddingLength: 0,
}

/** Producers and consumers of one topic that run during a drill's faults, and record a history for `checkLoad`. */
export class BackgroundLoad {
  readonly api: Api
  readonly topic: string
  readonly #producerId: number
  readonly acknowledgements: Acknowledgement[] = []
  readonly wrongResponses: WrongResponse[] = []
  readonly consumers: ConsumerHistory[] = []
  /** A drill adds the time at which it kills a load balancer. */
  readonly balancerCrashesMs: number[] = []
  readonly #lanes: ProducerLane[] = []
  readonly #producing: Promise<void>[] = []
  readonly #consuming: Promise<void>[] = []
  readonly #stop = new AbortController()
  readonly #drain = new AbortController()
  readonly #giveUp = new AbortController()

  private constructor(api: Api, topic: string, producerId: number) {
    this.api = api
    this.topic = topic
    this.#producerId = producerId
  }

  static async start(
    api: Api,
    topic: string,
    { lanes = 8, ...shape }: Partial<LaneShape> & { readonly lanes?: number } = {},
  ): Promise<BackgroundLoad> {
    const load = new BackgroundLoad(api, topic, await api.registerProducer(topic))
    load.addLanes(lanes, shape)
    return load
  }

  get sent(): readonly SentMessage[] {
    return this.#lanes.flatMap((lane) => lane.sent)
  }

  /** The number of acknowledged messages. */
  get count(): number {
    return this.acknowledgements.reduce((sum, { count }) => sum + count, 0)
  }

  addLanes(count: number, shape: Partial<LaneShape>): void {
    for (let i = 0; i < count; i++)
      this.#producing.push(this.#lane(shape).run(this.#stop.signal, this.#giveUp.signal))
  }

  async addConsumer(): Promise<void> {
    const { api, topic } = this
    const consumerId = await api.registerConsumer(topic)
    const reader = new ConsumerReader({
      api,
      topic,
      consumerId,
      name: `consumer-${consumerId}`,
      ack: 'auto',
      random: new SeededRandom(consumerId),
      onWrongResponse: (response) => this.wrongResponses.push(response),
    })
    this.consumers.push(reader.history)
    this.#consuming.push(reader.run(this.#drain.signal, this.#giveUp.signal))
  }

  /** Sends one request, which must succeed, and returns the position of its first message. */
  async publish(shape: Partial<LaneShape>): Promise<Place> {
    const lane = this.#lane(shape)
    await lane.runOnce(AbortSignal.timeout(TIMEOUT_MS))
    const place = lane.sent[0]!.acknowledged
    if (place === undefined) throw new Error(`a publish to ${this.topic} was not acknowledged`)
    return place
  }

  /** Waits until `count` more messages are acknowledged. */
  async progress(count: number, timeoutMs = TIMEOUT_MS): Promise<void> {
    const before = this.count
    await until(
      () => this.count >= before + count,
      timeoutMs,
      () => `only ${this.count - before} of ${count} more messages to ${this.topic} were acknowledged`,
    )
  }

  /**
   * Completes the requests in flight, and lets the consumers read to the end. May be called twice.
   * @returns false on timeout
   */
  async stop(timeoutMs = TIMEOUT_MS): Promise<boolean> {
    const timer = setTimeout(() => this.#giveUp.abort(), timeoutMs)
    this.#stop.abort()
    await Promise.all(this.#producing)
    this.#drain.abort()
    await Promise.all(this.#consuming)
    clearTimeout(timer)
    return !this.#giveUp.signal.aborted
  }

  #lane(shape: Partial<LaneShape>): ProducerLane {
    const { api, topic } = this
    const name = `lane-${this.#lanes.length + 1}`
    const lane = new ProducerLane({
      ...DEFAULT_LANE,
      ...shape,
      api,
      topic,
      producerId: this.#producerId,
      name,
      onAcknowledged: (count, atMs) => this.acknowledgements.push({ lane: name, atMs, count }),
      onWrongResponse: (response) => this.wrongResponses.push(response),
    })
    this.#lanes.push(lane)
    return lane
  }
}

export async function readMessages(api: Api, topic: string): Promise<(Place & StoredMessage)[]> {
  const request = { consumer_id: await api.registerConsumer(topic), topic_name: topic, max_messages: 1000 }
  const all: (Place & StoredMessage)[] = []
  for (;;) {
    const body = await api.must('POST', '/consumer/consume', request)
    const messages = body['messages'] as readonly (Place & { readonly message: string })[]
    if (messages.length === 0) return all
    for (const { partition, offset, message } of messages) all.push({ partition, offset, value: message })
  }
}

export async function readAll(api: Api, topic: string): Promise<string[]> {
  return (await readMessages(api, topic)).map(({ value }) => value)
}
