import { delay, onAbort } from '@sluice/foundation'
import type { EachBatchPayload, Kafka } from 'kafkajs'
import type { ConsumerHistory, SentMessage } from './history.js'
import { partitionName, SHORT_RETRIES } from './kafka-client.js'

interface KafkaReaderOptions {
  readonly kafka: Kafka
  /** The name of the consumer group. */
  readonly name: string
  readonly topic: string
  /** Returns the messages of all producers of the topic. */
  readonly sent: () => readonly SentMessage[]
}

const RETRY_MS = 200

/**
 * A Kafka consumer group with one member, which commits after each batch and is replaced when it fails. Like a consumer
 * with manual acknowledgement, it must always resume at its last committed offset.
 */
export class KafkaReader {
  readonly history: ConsumerHistory
  readonly #options: KafkaReaderOptions
  /** The commits whose outcome is unknown, as offsets by partition index. */
  readonly #unconfirmed = new Map<number, Set<number>>()

  constructor(options: KafkaReaderOptions) {
    this.#options = options
    const { name, topic } = options
    this.history = { name, topic, ack: 'manual', isLate: false, events: [], end: 'cut-off' }
  }

  /**
   * Reads until `drain` has aborted, and the coordinator reports that every acknowledged message is committed.
   * @param giveUp stops reading immediately
   */
  async run(drain: AbortSignal, giveUp: AbortSignal): Promise<void> {
    const done = new AbortController()
    const consuming = this.#consume(done.signal)
    let committed: ReadonlyMap<number, number> | undefined
    while (committed === undefined && !giveUp.aborted) {
      await delay(RETRY_MS)
      if (drain.aborted) committed = await this.#finalOffsets().catch(() => undefined)
    }
    done.abort(new Error('the group has finished'))
    await consuming
    if (committed === undefined) return
    for (const [index, offset] of committed) this.#confirm(index, offset)
    this.history.end = 'nothing-left'
  }

  async #consume(done: AbortSignal): Promise<void> {
    const { kafka, name, topic } = this.#options
    while (!done.aborted) {
      const consumer = kafka.consumer({
        groupId: name,
        sessionTimeout: 6000,
        rebalanceTimeout: 6000,
        heartbeatInterval: 1000,
        maxWaitTimeInMs: 300,
        allowAutoTopicCreation: false,
        retry: { ...SHORT_RETRIES, restartOnFailure: () => Promise.resolve(false) },
      })
      const ended = Promise.withResolvers<undefined>()
      const forget = onAbort(done, () => ended.resolve(undefined))
      consumer.on(consumer.events.CRASH, () => ended.resolve(undefined))
      let isMember = true
      try {
        await consumer.connect()
        await consumer.subscribe({ topic, fromBeginning: true })
        await consumer.run({
          autoCommit: false,
          eachBatchAutoResolve: false,
          eachBatch: async (payload) => (isMember ? this.#handle(payload) : undefined),
        })
        await ended.promise
      } catch {
        // A new member takes over.
      }
      isMember = false
      forget()
      await consumer.disconnect().catch(() => undefined)
      await delay(RETRY_MS, done).catch(() => undefined)
    }
  }

  async #handle(payload: EachBatchPayload): Promise<void> {
    const { topic, partition: index, messages } = payload.batch
    if (messages.length === 0) return
    const partition = partitionName(topic, index)
    const atMs = performance.now()
    // Resuming at the offset of a commit that got no response shows that the commit was stored.
    this.#confirm(index, Number(messages[0]!.offset))
    for (const { offset, value } of messages)
      this.history.events.push({
        kind: 'delivered',
        partition,
        offset: Number(offset),
        value: String(value),
        atMs,
      })
    const next = Number(messages.at(-1)!.offset) + 1
    this.#unconfirmed.set(index, (this.#unconfirmed.get(index) ?? new Set<number>()).add(next))
    // `consumer.commitOffsets` also resolves if the member has stopped, and nothing was committed.
    await payload.commitOffsetsIfNecessary({
      topics: [{ topic, partitions: [{ partition: index, offset: String(next) }] }],
    })
    this.#confirm(index, next)
    payload.resolveOffset(String(next - 1))
  }

  /** Records that the group's offset is `next`, if a commit of that offset was unconfirmed. */
  #confirm(index: number, next: number): void {
    if (this.#unconfirmed.get(index)?.delete(next) !== true) return
    const partition = partitionName(this.#options.topic, index)
    this.history.events.push({ kind: 'acknowledged', partition, offset: next - 1 })
  }

  /** Returns the committed offsets by partition index, or undefined if an acknowledged message is not committed yet. */
  async #finalOffsets(): Promise<ReadonlyMap<number, number> | undefined> {
    const { kafka, name, topic, sent } = this.#options
    const admin = kafka.admin()
    try {
      await admin.connect()
      const { partitions } = (await admin.fetchOffsets({ groupId: name, topics: [topic] }))[0]!
      const byName = new Map(
        partitions.map((one) => [partitionName(topic, one.partition), Number(one.offset)]),
      )
      const isComplete = sent().every(
        ({ acknowledged }) =>
          acknowledged === undefined || acknowledged.offset < byName.get(acknowledged.partition)!,
      )
      return isComplete ? new Map(partitions.map((one) => [one.partition, Number(one.offset)])) : undefined
    } finally {
      await admin.disconnect()
    }
  }
}
