import { type ClusterRequests, newKey, type RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { inDoubt } from '../requests/response.js'
import { SluiceError } from '../sluice-error.js'
import type { EncodedMessage, PublishResult } from './outgoing-message.js'
import { produceBody, publishedOf } from './produce-body.js'
import type { PublishOptions } from './publish-options.js'

export interface BatchSenderParts {
  readonly topic: string
  readonly requests: ClusterRequests
  /**
   * The id of an existing producer to publish as. If undefined, a producer is registered for the first message and
   * deregistered on close.
   */
  readonly producerId: number | undefined
  /** The correction to add to this machine's clock, in milliseconds. It is sent with every produce request. */
  readonly clockOffsetMs: number | undefined
}

export interface QueuedMessage extends EncodedMessage {
  /** The monotonic time after which the message is no longer retried, in milliseconds. */
  readonly deadline: number
}

/** A batch whose request has ended, with the result of each message. */
export interface Sent<Message = QueuedMessage> {
  readonly batch: readonly Message[]
  readonly results: readonly (PublishResult | { readonly error: unknown })[]
}

/** A batch in flight. */
export interface Flight<Message = QueuedMessage> {
  readonly idempotencyKey: string
  readonly sent: Promise<Sent<Message>>
}

interface SendOptions {
  readonly idempotencyKey?: string
  /** The previous batch, if it is still in flight. */
  readonly after?: Flight | undefined
  /** False if the producer was just registered again, so that it is not registered in a loop. */
  readonly mayRegister?: boolean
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

const PRODUCE = 'producer/produce'

/** How long deregistering a producer is retried, in milliseconds. */
const END_MS = 2000

/** How long batches are sent one at a time after a pipelined batch has failed, in milliseconds. */
const PIPELINE_PAUSE_MS = 5000

/** Sends the batches of one topic as produce requests, and retries them. It also registers the topic's producer. */
export class BatchSender {
  readonly #parts: BatchSenderParts
  #producerId: number | undefined
  /** The monotonic time before which no batch is pipelined, in milliseconds. */
  #pipelineAt = 0

  constructor(parts: BatchSenderParts) {
    this.#parts = parts
    this.#producerId = parts.producerId
  }

  /** True if a batch may be sent while the previous one is in flight. */
  get mayPipeline(): boolean {
    if (this.#producerId === undefined) return false
    return this.#parts.requests.isConnected && performance.now() >= this.#pipelineAt
  }

  /**
   * Starts to send a batch.
   * @param after the previous batch, if it is still in flight. The cluster stores this batch only after that one. If the
   * first attempt fails, the retry waits until the previous batch has ended, so retries cannot reorder messages.
   */
  send<Message extends QueuedMessage>(batch: readonly Message[], after?: Flight): Flight<Message> {
    const idempotencyKey = newKey()
    const sent = this.#send(batch, { idempotencyKey, after }).then((results) => ({ batch, results }))
    return { idempotencyKey, sent }
  }

  /** Deregisters the producer if this object registered it. */
  async close(): Promise<void> {
    if (this.#producerId === undefined || this.#parts.producerId !== undefined) return
    const { requests, topic } = this.#parts
    const body = { producer_id: this.#producerId, topic_name: topic }
    const deadline = performance.now() + END_MS
    // A failure is ignored, because an unused producer costs only a row.
    await requests.post('producer/deregister', body, { deadline }).catch(() => undefined)
  }

  /** Sends a batch, and returns the result of each message in it. Never throws. */
  async #send(batch: readonly QueuedMessage[], options: SendOptions = {}): Promise<Sent['results']> {
    try {
      return await this.#sendBatch(batch, options)
    } catch (error) {
      const { code, outcome } =
        error instanceof SluiceError ? error : { code: 'INTERNAL', outcome: 'unknown' }
      const isOwn = this.#parts.producerId === undefined
      if (isOwn && (code === 'PRODUCER_NOT_FOUND' || code === 'TOPIC_NOT_FOUND')) {
        this.#producerId = undefined
        // The topic was deleted and created again, so it needs a new producer.
        if (code === 'PRODUCER_NOT_FOUND' && options.mayRegister !== false)
          return this.#send(batch, { mayRegister: false })
      }
      if (batch.length > 1 && outcome === 'no' && PERHAPS_ONE.has(code)) {
        const middle = batch.length >> 1
        return [...(await this.#send(batch.slice(0, middle))), ...(await this.#send(batch.slice(middle)))]
      }
      return batch.map(() => ({ error }))
    }
  }

  async #sendBatch(
    batch: readonly QueuedMessage[],
    { idempotencyKey = newKey(), after }: SendOptions,
  ): Promise<readonly PublishResult[]> {
    const { requests } = this.#parts
    // The batch is retried until the deadline of its newest message. Later messages have to wait for it anyway.
    const { deadline } = batch.at(-1)!
    const head = await this.#headOf(batch)
    if (after === undefined)
      return positionsOf(
        await requests.postBody(PRODUCE, produceBody(head, batch), { deadline, idempotencyKey }),
        batch,
      )
    try {
      const body = produceBody(`${head},"after":"${after.idempotencyKey}"`, batch)
      // The deadline has passed, so there is one attempt.
      return positionsOf(await requests.postBody(PRODUCE, body, { deadline: 0, idempotencyKey }), batch)
    } catch (failure) {
      this.#pipelineAt = performance.now() + PIPELINE_PAUSE_MS
      await after.sent
      const options = { deadline, idempotencyKey, isRetry: true }
      const response = await requests
        .postBody(PRODUCE, produceBody(head, batch), options)
        .catch((error: unknown) => {
          const isInDoubt = !(failure instanceof SluiceError) || failure.outcome === 'unknown'
          throw isInDoubt && error instanceof SluiceError ? inDoubt(error) : error
        })
      return positionsOf(response, batch)
    }
  }

  /** Returns the JSON of a batch's produce request up to its `messages` field. Registers the producer if necessary. */
  async #headOf(batch: readonly QueuedMessage[]): Promise<string> {
    const { topic, requests, clockOffsetMs = 0 } = this.#parts
    this.#producerId ??= await registerProducer(requests, topic, { deadline: batch.at(-1)!.deadline })
    const offset = clockOffsetMs === 0 ? '' : `,"clock_offset_ms":${clockOffsetMs}`
    const acks = acksOf(batch)
    const wait = acks === undefined ? '' : `,"acks":${JSON.stringify(acks)}`
    return `{"producer_id":${this.#producerId},"topic_name":${JSON.stringify(topic)}${offset}${wait}`
  }
}

function positionsOf(response: Reply, batch: readonly QueuedMessage[]): readonly PublishResult[] {
  const published = publishedOf(response, batch.length)
  if (published !== undefined) return published
  throw new SluiceError('NOT_SLUICE', 'the response to a produce request lacks the offsets of the messages', {
    retriable: false,
    outcome: 'unknown',
  })
}

/** Returns the weakest `acks` that satisfies every message of a batch, or undefined to use the topic's setting. */
function acksOf(batch: readonly QueuedMessage[]): PublishOptions['acks'] {
  if (batch.some(({ acks }) => acks === 'quorum')) return 'quorum'
  return batch.every(({ acks }) => acks === 'leader') ? 'leader' : undefined
}

/** Registers a producer, and creates the topic if it does not exist. */
export async function registerProducer(
  requests: ClusterRequests,
  topic: string,
  options: RequestOptions,
): Promise<number> {
  const response = await requests.post('producer/register', { topic_name: topic }, options)
  return Number(response['producer_id'])
}
