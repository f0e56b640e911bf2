import type { ClusterRequests } from '../requests/cluster-requests.js'
import { clientClosed } from '../sluice-error.js'
import type { SluiceOptions } from '../sluice-options.js'
import type { OptionNames } from '../unknown-options.js'
import type { EditQueue } from './edit-queue.js'
import { jobOptionFields } from './job-options.js'
import { type EncodedMessage, encodeMessage, withJobOptions } from './outgoing-message.js'
import { type Messages, publishAll, type PublishAllParts } from './publish-all.js'
import { checkHeaders, checkPublishOptions, type DelayOptions } from './publish-options.js'
import { QueueBytes } from './queue-bytes.js'
import { editOf } from './schedules.js'
import { topicName } from './topic-name.js'
import { TopicProducer } from './topic-producer.js'

const BATCH_MESSAGES_MAX = 1000
const BATCHES_AHEAD = 4
const KIB = 1024

interface PublisherParts {
  readonly options: SluiceOptions
  readonly timeoutMs: number
  readonly requests: ClusterRequests
  readonly edits: EditQueue
  /** Handlers may publish until the client's consumers have closed. */
  readonly consumers: { readonly isClosed: boolean }
}

/** Encodes a client's messages, and keeps one producer per topic. The producers share one limit on queued bytes. */
export class Publisher {
  readonly #parts: PublisherParts
  readonly #queueBytes: QueueBytes
  readonly #producers = new Map<string, TopicProducer>()
  #lastLookup = Promise.resolve()

  constructor(parts: PublisherParts) {
    const { queueBytesMax = 64 * KIB * KIB } = parts.options
    this.#parts = parts
    this.#queueBytes = new QueueBytes(queueBytesMax)
  }

  encode(value: unknown, options: DelayOptions, names: OptionNames): EncodedMessage {
    checkPublishOptions(options, names)
    const common = this.#parts.options.headers?.() ?? undefined
    if (common !== undefined) checkHeaders(common)
    return withJobOptions(encodeMessage(value, options, common), jobOptionFields(options))
  }

  /** @throws SluiceError CLOSED, INVALID_MESSAGE */
  producerOf(topic: string): TopicProducer {
    if (this.#parts.consumers.isClosed) throw clientClosed()
    const known = this.#producers.get(topic)
    if (known !== undefined) return known
    const { options, timeoutMs, requests, edits } = this.#parts
    const {
      batchMessagesMax = BATCH_MESSAGES_MAX,
      batchBytesMax = 512 * KIB,
      batchWaitMs = 0,
      producers = {},
    } = options
    const producer = new TopicProducer({
      topic: topicName(topic),
      requests,
      queueBytes: this.#queueBytes,
      queueLookup: (lookUp) => (this.#lastLookup = this.#lastLookup.then(lookUp, lookUp)),
      pendingCancel: (id) => edits.pending(editOf('scheduled', { topic, id })),
      limits: { batchMessagesMax, batchBytesMax, batchWaitMs, timeoutMs },
      clockOffsetMs: options.clockOffsetMs,
      producerId: Object.hasOwn(producers, topic) ? producers[topic] : undefined,
    })
    this.#producers.set(topic, producer)
    return producer
  }

  publishAll(
    topic: string,
    messages: Messages,
    { encode, jobIds }: Pick<PublishAllParts, 'encode' | 'jobIds'>,
  ): Promise<number> {
    return publishAll(messages, {
      encode,
      jobIds,
      publish: (message) => this.producerOf(topic).publish(message),
      queueBytes: this.#queueBytes,
      inFlightMax: BATCHES_AHEAD * (this.#parts.options.batchMessagesMax ?? BATCH_MESSAGES_MAX),
    })
  }

  flushScheduled(topic: string, scheduleId: string): Promise<void> | undefined {
    return this.#producers.get(topic)?.flushScheduled(scheduleId)
  }

  flush(): Promise<unknown> {
    return Promise.all(Array.from(this.#producers.values(), (producer) => producer.flush()))
  }

  close(): Promise<unknown> {
    return Promise.all(Array.from(this.#producers.values(), (producer) => producer.close()))
  }
}
