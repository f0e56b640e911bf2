import { type ClusterRequests, newKey, type RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { inDoubt } from '../requests/response.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { ImplicitProducer } from './implicit-producer.js'
import type { EncodedMessage, PublishResult } from './outgoing-message.js'
import { produceBody, publishedOf } from './produce-body.js'
import type { PublishOptions } from './publish-options.js'
import { emitPublishWarnings } from './publish-warnings.js'

export interface BatchSenderParts {
  readonly topic: string
  readonly requests: ClusterRequests
  /** Without it, a producer is registered for the first message and deregistered on close. */
  readonly producerId: number | undefined
  readonly clockOffsetMs: number | undefined
}

export interface QueuedMessage extends EncodedMessage {
  /** The monotonic time after which the message is no longer retried, in milliseconds. */
  readonly deadline: number
}

export interface Sent<Message = QueuedMessage> {
  readonly batch: readonly Message[]
  readonly results: readonly (PublishResult | { readonly error: unknown })[]
}

export interface Flight<Message = QueuedMessage> {
  readonly idempotencyKey: string
  readonly batch: readonly Message[]
  readonly sent: Promise<Sent<Message>>
}

/** For each message of a batch in flight, its result, or the name of the partition that has not stored it yet. */
type Progress = readonly (PublishResult | { readonly pendingIn: string })[]

/** A produce request that is being sent or retried. */
interface OpenRequest {
  readonly head: string
  readonly after: Flight | undefined
  /** Set once a copy of the request has been sent. Resolves with false if the copy has certainly stored nothing. */
  mayCopyHaveStored?: Promise<boolean>
}

interface SendOptions {
  readonly idempotencyKey: string
  /** The previous batch, if it is still in flight. */
  readonly after?: Flight | undefined
  readonly isRetry?: boolean
}

/**
 * Error codes that a single message may have caused. The batch is then split, so that the other messages are stored.
 */
const PER_MESSAGE_CODES = new Set([
  'INVALID_REQUEST',
  'MESSAGE_TOO_LARGE',
  'PAYLOAD_TOO_LARGE',
  'PARTITION_NOT_FOUND',
  'PARTITION_CLOSED',
])

const PRODUCE = 'producer/produce'

/** How long deregistering a producer is retried. */
const END_MS = 2000

/** How long the cluster waits for the partitions before it reports the progress of a batch. */
const PROGRESS_MS = 100

/** How long batches are sent one at a time after a pipelined batch has failed. */
const PIPELINE_PAUSE_MS = 5000

/**
 * Sends the batches of one topic as produce requests, and retries them. It also registers the topic's producer.
 *
 * It pipelines one full batch per topic, and only over the connection. After a failure, it sends one batch at a time for
 * five seconds. If one partition delays a batch, it finds that partition by a retry with `partial_after_ms`, and keeps one
 * batch in flight per partition until they are equally fast again.
 */
export class BatchSender {
  readonly #parts: BatchSenderParts
  readonly #implicit: ImplicitProducer
  /** By idempotency key. */
  readonly #open = new Map<string, OpenRequest>()
  /** The monotonic time before which no batch is pipelined. */
  #pipelineAt = 0

  constructor(parts: BatchSenderParts) {
    this.#parts = parts
    this.#implicit = new ImplicitProducer(parts.requests, parts.topic)
  }

  get isRegistered(): boolean {
    return (this.#parts.producerId ?? this.#implicit.id) !== undefined
  }

  get mayPipeline(): boolean {
    return this.isRegistered && this.#parts.requests.isConnected && performance.now() >= this.#pipelineAt
  }

  /**
   * @param after the previous batch, if it is still in flight. The cluster stores this batch only after that one. If
   * the first attempt fails, the retry waits until the previous batch has ended, so retries cannot reorder messages.
   */
  send<Message extends QueuedMessage>(batch: readonly Message[], after?: Flight): Flight<Message> {
    const options = { idempotencyKey: newKey(), after }
    const sent = this.#send(batch, options).then((results) => ({ batch, results }))
    return { idempotencyKey: options.idempotencyKey, batch, sent }
  }

  /**
   * Finds out which messages of a slow batch are stored, by retrying it with a short wait. Returns `undefined` if the
   * batch has ended or the retry fails.
   */
  async progressOf({ idempotencyKey, batch }: Flight): Promise<Progress | undefined> {
    const open = this.#open.get(idempotencyKey)
    await open?.after?.sent
    if (open === undefined || this.#open.get(idempotencyKey) !== open || open.mayCopyHaveStored !== undefined)
      return undefined
    const { requests, topic } = this.#parts
    const body = produceBody(`${open.head},"partial_after_ms":${PROGRESS_MS}`, batch)
    const response = requests.postBody(PRODUCE, body, { deadline: 0, idempotencyKey, isRetry: true })
    open.mayCopyHaveStored = response.then(
      () => true,
      (error: unknown) => !(error instanceof SluiceError) || error.outcome === 'unknown',
    )
    return response.then(
      (reply) => progressIn(reply, batch, topic),
      () => undefined,
    )
  }

  close(): Promise<void> {
    return this.#implicit.deregister({ deadline: performance.now() + END_MS })
  }

  /** Never throws. */
  async #send(
    batch: readonly QueuedMessage[],
    options: SendOptions = { idempotencyKey: newKey() },
  ): Promise<Sent['results']> {
    try {
      const { producerId } = this.#parts
      return await (producerId === undefined
        ? this.#sendAsImplicit(batch, options)
        : this.#sendBatch(batch, producerId, options))
    } catch (error) {
      if (
        batch.length > 1 &&
        error instanceof SluiceError &&
        error.outcome === 'no' &&
        PER_MESSAGE_CODES.has(error.code)
      ) {
        const middle = batch.length >> 1
        return [...(await this.#send(batch.slice(0, middle))), ...(await this.#send(batch.slice(middle)))]
      }
      const failure = { error }
      return batch.map(() => failure)
    }
  }

  /** Sends a batch, and resends it once as a new producer if the producer has expired or its topic was recreated. */
  async #sendAsImplicit(
    batch: readonly QueuedMessage[],
    options: SendOptions,
  ): Promise<readonly PublishResult[]> {
    const producer = this.#implicit
    const { deadline } = batch.at(-1)!
    const id = producer.id ?? (await producer.register({ deadline }))
    try {
      return await this.#sendBatch(batch, id, options)
    } catch (failure) {
      if (isCode(failure, 'TOPIC_NOT_FOUND')) producer.invalidate(id)
      if (!(failure instanceof SluiceError) || failure.code !== 'PRODUCER_NOT_FOUND') throw failure
      producer.invalidate(id)
      const isInDoubt = failure.outcome === 'unknown'
      try {
        const newId = producer.id ?? (await producer.register({ deadline }))
        // The batch may be stored, and the cluster might not recognise it again.
        if (isInDoubt && performance.now() > deadline) throw failure
        return await this.#sendBatch(batch, newId, { ...options, after: undefined, isRetry: true })
      } catch (error) {
        throw isInDoubt && error instanceof SluiceError ? inDoubt(error) : error
      }
    }
  }

  async #sendBatch(
    batch: readonly QueuedMessage[],
    producerId: number,
    options: SendOptions,
  ): Promise<readonly PublishResult[]> {
    const open: OpenRequest = { head: this.#headOf(batch, producerId), after: options.after }
    this.#open.set(options.idempotencyKey, open)
    try {
      const response = await this.#post(batch, open.head, options).finally(() =>
        this.#open.delete(options.idempotencyKey),
      )
      return positionsOf(response, batch, this.#parts.topic)
    } catch (error) {
      throw error instanceof SluiceError && (await open.mayCopyHaveStored) === true ? inDoubt(error) : error
    }
  }

  async #post(
    batch: readonly QueuedMessage[],
    head: string,
    { idempotencyKey, after, isRetry = false }: SendOptions,
  ): Promise<Reply> {
    const { requests } = this.#parts
    // The batch is retried until the deadline of its newest message. Later messages have to wait for it anyway.
    const { deadline } = batch.at(-1)!
    if (after === undefined)
      return requests.postBody(PRODUCE, produceBody(head, batch), { deadline, idempotencyKey, isRetry })
    try {
      const body = produceBody(`${head},"after":"${after.idempotencyKey}"`, batch)
      // The deadline has passed, so there is one attempt.
      return await requests.postBody(PRODUCE, body, { deadline: 0, idempotencyKey })
    } catch (failure) {
      this.#pipelineAt = performance.now() + PIPELINE_PAUSE_MS
      await after.sent
      const options = { deadline, idempotencyKey, isRetry: true }
      return requests.postBody(PRODUCE, produceBody(head, batch), options).catch((error: unknown) => {
        const isInDoubt = !(failure instanceof SluiceError) || failure.outcome === 'unknown'
        throw isInDoubt && error instanceof SluiceError ? inDoubt(error) : error
      })
    }
  }

  /** Returns the JSON of a batch's produce request up to its `messages` field. */
  #headOf(batch: readonly QueuedMessage[], producerId: number): string {
    const { topic, clockOffsetMs = 0 } = this.#parts
    const offset = clockOffsetMs === 0 ? '' : `,"clock_offset_ms":${clockOffsetMs}`
    const acks = acksOf(batch)
    const wait = acks === undefined ? '' : `,"acks":${JSON.stringify(acks)}`
    return `{"producer_id":${producerId},"topic_name":${JSON.stringify(topic)}${offset}${wait},"unique_key":true`
  }
}

function positionsOf(
  response: Reply,
  batch: readonly QueuedMessage[],
  topic: string,
): readonly PublishResult[] {
  emitPublishWarnings(response)
  const published = publishedOf(response, batch, topic)
  if (published !== undefined) return published
  throw new SluiceError('NOT_SLUICE', 'the response to a produce request lacks the offsets of the messages', {
    retriable: false,
    outcome: 'unknown',
  })
}

function progressIn(response: Reply, batch: readonly QueuedMessage[], topic: string): Progress | undefined {
  const results = publishedOf(response, batch, topic)
  if (results === undefined) return undefined
  const runs = response['messages'] as readonly { partition: string; pending?: true; count?: number }[]
  const entries = runs.flatMap((run) => new Array<typeof run>(run.count ?? 1).fill(run))
  return results.map((result, i) => {
    const { pending, partition } = entries[i]!
    if (pending === true) return { pendingIn: partition }
    // The original request stored the message, so it is no duplicate for the caller.
    const original = { ...result }
    delete original.duplicate
    return original
  })
}

/** Returns the weakest `acks` that satisfies every message of a batch, or undefined to use the topic's setting. */
function acksOf(batch: readonly QueuedMessage[]): PublishOptions['acks'] {
  if (batch.some(({ acks }) => acks === 'quorum')) return 'quorum'
  return batch.every(({ acks }) => acks === 'leader') ? 'leader' : undefined
}

/** Registers a permanent producer, and creates the topic if it does not exist. */
export async function registerProducer(
  requests: ClusterRequests,
  topic: string,
  options: RequestOptions,
): Promise<number> {
  const response = await requests.purposes.naming([topic], { topic_name: topic }, (fields) =>
    requests.post('producer/register', fields, options),
  )
  return Number(response['producer_id'])
}
