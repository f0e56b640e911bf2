import { setTimeout as delay } from 'node:timers/promises'
import { Sluice, SluiceError, type Topic, type TypedMessage } from '@sluice/client'
import { type ChatEvent, chatEventSchema } from './chat-event.js'

/** The timeout for publish and consume requests. It is well above the time that a leader election takes. */
const CALL_MS = 5000
const PROBE_INTERVAL_MS = 500
/** After the cluster has been unready for this long, writes are rejected immediately instead of timing out. */
const QUORUM_LOST_MS = 2000
const REPLICAS_MAX = 5

/** The Sluice topic that holds all chat events. */
export class ChatTopic {
  readonly #sluice: Sluice
  readonly #probe: Sluice
  readonly #topic: Topic<ChatEvent>
  readonly #stopping = new AbortController()
  #nextOffset = 0
  #writableAt = -Infinity

  private constructor(addresses: readonly string[], name: string) {
    this.#sluice = new Sluice(addresses, { timeoutMs: CALL_MS })
    this.#probe = new Sluice(addresses, { timeoutMs: PROBE_INTERVAL_MS })
    this.#topic = this.#sluice.topic(name, chatEventSchema)
  }

  /** @param addresses the cluster's load balancers; the first one that responds is used */
  static async open(addresses: readonly string[], name: string): Promise<ChatTopic> {
    const topic = new ChatTopic(addresses, name)
    await topic.#create()
    void topic.#watchQuorum()
    return topic
  }

  /** True if the cluster passed a readiness check recently. */
  get isWritable(): boolean {
    return performance.now() - this.#writableAt < QUORUM_LOST_MS
  }

  /** @throws SluiceError whose `outcome` says whether the event may have been stored anyway */
  async publish(event: ChatEvent): Promise<void> {
    await this.#topic.publish(event)
  }

  /** Passes every stored event to `apply` in order, and resolves at the current end of the topic. */
  async readAll(apply: (message: TypedMessage<ChatEvent>) => void): Promise<void> {
    await this.#read(apply, false)
  }

  /** Passes every new event to `apply` in order, until `close`. @throws Error when the topic was deleted or replaced */
  async follow(apply: (message: TypedMessage<ChatEvent>) => void): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#read(apply, true)
      } catch (error) {
        // Keep running and serve the current state, because a restart cannot succeed while most brokers are down.
        if (!(error instanceof SluiceError) || error.code === 'TOPIC_NOT_FOUND') throw error
        console.error(`Cannot read the topic, retrying: ${error.message}`)
        await delay(PROBE_INTERVAL_MS)
      }
    }
  }

  async close(): Promise<void> {
    this.#stopping.abort()
    await Promise.all([this.#sluice.close(), this.#probe.close()])
  }

  /** Creates the topic with exactly one partition, so that all events have a single total order. */
  async #create(): Promise<void> {
    const { brokers } = await this.#sluice.request('GET', 'brokers')
    const fields = {
      topic_name: this.#topic.name,
      partitions: 1,
      growth: 'off',
      replication_factor: Math.min((brokers as readonly unknown[]).length, REPLICAS_MAX),
    }
    try {
      await this.#sluice.request('POST', 'topics', fields)
    } catch (error) {
      // Another server has created the topic first.
      if (!(error instanceof SluiceError) || error.code !== 'TOPIC_EXISTS') throw error
    }
  }

  async #read(apply: (message: TypedMessage<ChatEvent>) => void, follow: boolean): Promise<void> {
    /** Returns false for an event that was already applied. Events can be redelivered when brokers fail. */
    const advance = ({ offset }: { readonly offset: number }): boolean => {
      if (offset < this.#nextOffset) return false
      // Skipping an event would make this server's state diverge from the others.
      if (offset > this.#nextOffset)
        throw new Error(`Expected event ${this.#nextOffset}, but received ${offset}: the topic was replaced.`)
      this.#nextOffset++
      return true
    }
    const onInvalid = (message: { readonly offset: number }, problem: string): void => {
      if (advance(message))
        console.error(`Skipping message ${message.offset}, which is not a valid chat event: ${problem}`)
    }
    const from = { offset: this.#nextOffset }
    const { signal } = this.#stopping
    for await (const message of this.#topic.subscribe({ from, follow, signal, onInvalid })) {
      if (advance(message)) apply(message)
    }
  }

  async #watchQuorum(): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#probe.request('GET', 'health/ready')
        this.#writableAt = performance.now()
      } catch {
        // `isWritable` depends only on the time since the last success.
      }
      await delay(PROBE_INTERVAL_MS)
    }
  }
}
