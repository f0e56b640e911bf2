import type { ClusterRequests } from '../requests/cluster-requests.js'
import { SluiceError } from '../sluice-error.js'
import type { EncodedMessage, Published } from './outgoing-message.js'
import { produceBody, publishedOf } from './produce-body.js'
import type { PublishOptions } from './publish-options.js'
import type { QueueBytes } from './queue-bytes.js'

interface BatchLimits {
  readonly batchMessagesMax: number
  /** The maximum size of the messages in one request, in bytes. */
  readonly batchBytesMax: number
  /** How long the first message of a batch waits for more messages, in milliseconds. */
  readonly batchWaitMs: number
  /** How long a message is retried after `publish` was called, in milliseconds. */
  readonly timeoutMs: number
}

export interface TopicProducerParts {
  readonly topic: string
  readonly requests: ClusterRequests
  readonly queueBytes: QueueBytes
  readonly limits: BatchLimits
  /**
   * The id of an existing producer to publish as. If undefined, a producer is registered for the first message and
   * deregistered on close.
   */
  readonly producerId: number | undefined
  /** The correction to add to this machine's clock, in milliseconds. It is sent with every produce request. */
  readonly clockOffsetMs: number | undefined
}

/** A queued message whose offset is not known yet. */
interface Waiting extends EncodedMessage {
  /** The monotonic time after which the message is no longer retried, in milliseconds. */
  readonly deadline: number
  readonly resolve: (place: Published) => void
  readonly reject: (error: unknown) => void
}

/** A batch whose request has ended, with the result of each message. */
interface Sent {
  readonly batch: readonly Waiting[]
  readonly results: readonly (Published | { readonly error: unknown })[]
}

/**
 * Error codes that a single message may have caused. The batch is then split, so that the other messages are stored.
 */
const PERHAPS_ONE = new Set([
  'INVALID_REQUEST',
  'MESSAGE_TOO_LARGE',
  'PAYLOAD_TOO_LARGE',
  'PARTITION_NOT_FOUND',
  'PARTITION_CLOSED',
])

/** How long deregistering a producer is retried, in milliseconds. */
const END_MS = 2000

/**
 * Publishes to one topic, one batch at a time, in the order of the `publish` calls. The next batch is sent only when
 * the previous one has succeeded or failed, so a retry cannot reorder messages.
 */
export class TopicProducer {
  readonly #parts: TopicProducerParts
  #producerId: number | undefined
  #queue: Waiting[] = []
  #queuedCount = 0
  #settledCount = 0
  #isRunning = false
  /** Sends the pending batch now, without waiting for `batchWaitMs`. */
  #hurry: (() => void) | undefined
  #flushes: { readonly upTo: number; readonly resolve: () => void }[] = []

  constructor(parts: TopicProducerParts) {
    this.#parts = parts
    this.#producerId = parts.producerId
  }

  /**
   * Adds a message to the publish queue synchronously, and resolves when the cluster has stored it.
   * @throws SluiceError QUEUE_FULL
   */
  publish({ value, valueBytes, fields, sizeBytes, acks }: EncodedMessage): Promise<Published> {
    const { queueBytes, limits } = this.#parts
    queueBytes.take(sizeBytes)
    this.#queuedCount++
    return new Promise((resolve, reject) => {
      const deadline = performance.now() + limits.timeoutMs
      this.#queue.push({ value, valueBytes, fields, acks, sizeBytes, deadline, resolve, reject })
      if (!this.#isRunning) void this.#run()
      else if (this.#queue.length >= limits.batchMessagesMax) this.#hurry?.()
    })
  }

  /** Resolves when every message queued so far has been stored or has failed. */
  flush(): Promise<void> {
    if (this.#settledCount === this.#queuedCount) return Promise.resolve()
    this.#hurry?.()
    return new Promise((resolve) => this.#flushes.push({ upTo: this.#queuedCount, resolve }))
  }

  /** Flushes, and deregisters the producer if this object registered it. */
  async close(): Promise<void> {
    await this.flush()
    if (this.#producerId === undefined || this.#parts.producerId !== undefined) return
    const { requests, topic } = this.#parts
    const body = { producer_id: this.#producerId, topic_name: topic }
    const deadline = performance.now() + END_MS
    // A failure is ignored, because an unused producer costs only a row.
    await requests.post('producer/deregister', body, { deadline }).catch(() => undefined)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#queue.length > 0) {
      await this.#gather()
      for (let sending: Promise<Sent> | undefined = this.#sendNext(); sending !== undefined;) {
        const sent: Sent = await sending
        // A full batch is sent first, so that the cluster stores it while the callers of the previous one resume.
        sending = this.#queue.length >= this.#parts.limits.batchMessagesMax ? this.#sendNext() : undefined
        this.#settle(sent)
      }
    }
    this.#isRunning = false
  }

  async #sendNext(): Promise<Sent> {
    const batch = this.#takeBatch()
    return { batch, results: await this.#send(batch) }
  }

  /** Resolves or rejects the publish promise of each message in a batch. */
  #settle({ batch, results }: Sent): void {
    let sizeBytes = 0
    for (const [i, message] of batch.entries()) {
      const result = results[i]!
      sizeBytes += message.sizeBytes
      if ('error' in result) message.reject(result.error)
      else message.resolve(result)
    }
    this.#settledCount += batch.length
    this.#parts.queueBytes.release(sizeBytes)
    for (const { resolve } of this.#flushes.filter(({ upTo }) => upTo <= this.#settledCount)) resolve()
    this.#flushes = this.#flushes.filter(({ upTo }) => upTo > this.#settledCount)
  }

  /** Waits for more messages to batch: until the next turn of the event loop, or for `batchWaitMs`. */
  async #gather(): Promise<void> {
    const { batchMessagesMax, batchWaitMs } = this.#parts.limits
    if (this.#queue.length >= batchMessagesMax) return
    await new Promise<void>((resolve) => {
      if (batchWaitMs === 0 || this.#flushes.length > 0) {
        setImmediate(resolve)
        return
      }
      const timer = setTimeout(resolve, batchWaitMs)
      this.#hurry = () => {
        clearTimeout(timer)
        resolve()
      }
    })
    this.#hurry = undefined
  }

  #takeBatch(): readonly Waiting[] {
    const { batchMessagesMax, batchBytesMax } = this.#parts.limits
    let count = 0
    let bytes = 0
    while (count < this.#queue.length && count < batchMessagesMax) {
      bytes += this.#queue[count]!.sizeBytes
      if (count > 0 && bytes > batchBytesMax) break
      count++
    }
    return this.#queue.splice(0, count)
  }

  /** Sends a batch, and returns the result of each message in it. Never throws. */
  async #send(batch: readonly Waiting[], mayRegister = true): Promise<Sent['results']> {
    try {
      return await this.#sendBatch(batch)
    } catch (error) {
      const { code, outcome } =
        error instanceof SluiceError ? error : { code: 'INTERNAL', outcome: 'unknown' }
      const isOwn = this.#parts.producerId === undefined
      if (isOwn && (code === 'PRODUCER_NOT_FOUND' || code === 'TOPIC_NOT_FOUND')) {
        this.#producerId = undefined
        // The topic was deleted and created again, so it needs a new producer.
        if (code === 'PRODUCER_NOT_FOUND' && mayRegister) return this.#send(batch, false)
      }
      if (batch.length > 1 && outcome === 'no' && PERHAPS_ONE.has(code)) {
        const middle = batch.length >> 1
        return [...(await this.#send(batch.slice(0, middle))), ...(await this.#send(batch.slice(middle)))]
      }
      return batch.map(() => ({ error }))
    }
  }

  async #sendBatch(batch: readonly Waiting[]): Promise<readonly Published[]> {
    const { topic, requests, clockOffsetMs = 0 } = this.#parts
    // The batch is retried until the deadline of its newest message. Later messages have to wait for it anyway.
    const { deadline } = batch.at(-1)!
    this.#producerId ??= await registerProducer(requests, topic, deadline)
    const offset = clockOffsetMs === 0 ? '' : `,"clock_offset_ms":${clockOffsetMs}`
    const acks = acksOf(batch)
    const wait = acks === undefined ? '' : `,"acks":${JSON.stringify(acks)}`
    const head = `{"producer_id":${this.#producerId},"topic_name":${JSON.stringify(topic)}${offset}${wait}`
    const response = await requests.postBody('producer/produce', produceBody(head, batch), { deadline })
    const published = publishedOf(response, batch.length)
    if (published !== undefined) return published
    throw new SluiceError(
      'NOT_SLUICE',
      'the response to a produce request lacks the offsets of the messages',
      {
        retriable: false,
        outcome: 'unknown',
      },
    )
  }
}

/** Returns the weakest `acks` that satisfies every message of a batch, or undefined to use the topic's setting. */
function acksOf(batch: readonly Waiting[]): PublishOptions['acks'] {
  if (batch.some(({ acks }) => acks === 'quorum')) return 'quorum'
  return batch.every(({ acks }) => acks === 'leader') ? 'leader' : undefined
}

/** Registers a producer, and creates the topic if it does not exist. */
export async function registerProducer(
  requests: ClusterRequests,
  topic: string,
  deadline: number,
): Promise<number> {
  const response = await requests.post('producer/register', { topic_name: topic }, { deadline })
  return Number(response['producer_id'])
}
