import type { ClusterCalls } from '../calls/cluster-calls.js'
import { SluiceError } from '../sluice-error.js'
import type { EncodedMessage, Published } from './outgoing-message.js'
import type { PublishOptions } from './publish-options.js'
import type { QueueBytes } from './queue-bytes.js'

interface BatchLimits {
  readonly batchMessagesMax: number
  /** Of the messages in one call, as JSON. */
  readonly batchBytesMax: number
  /** How long the first message of a batch waits for others, milliseconds. */
  readonly batchWaitMs: number
  /** From `publish` until a message is given up, milliseconds. */
  readonly timeoutMs: number
}

export interface TopicProducerParts {
  readonly topic: string
  readonly calls: ClusterCalls
  readonly queueBytes: QueueBytes
  readonly limits: BatchLimits
  /** `undefined`: one is registered for the first message, and removed at the end. */
  readonly producerId: number | undefined
  /** See `SluiceOptions`. */
  readonly clockOffsetMs: number | undefined
}

/** A message that waits for its place. */
interface Waiting extends EncodedMessage {
  /** Monotonic time after which it is not sent again, milliseconds. */
  readonly deadline: number
  readonly resolve: (place: Published) => void
  readonly reject: (error: unknown) => void
}

/** Perhaps one message of the call is at fault: the others are stored without it. */
const PERHAPS_ONE = new Set([
  'INVALID_REQUEST',
  'MESSAGE_TOO_LARGE',
  'PAYLOAD_TOO_LARGE',
  'PARTITION_NOT_FOUND',
  'PARTITION_CLOSED',
])

/** How long the end of a producer may take, milliseconds. */
const END_MS = 2000

/**
 * Publishes to one topic: a batch at a time, in the order of the calls. The next batch leaves when the fate of the one
 * before it is known, so a repeated call never brings a message behind a later one.
 */
export class TopicProducer {
  readonly #parts: TopicProducerParts
  #producerId: number | undefined
  #queue: Waiting[] = []
  #queuedCount = 0
  #settledCount = 0
  #isRunning = false
  /** Ends the wait for more messages. */
  #hurry: (() => void) | undefined
  #flushes: { readonly upTo: number; readonly resolve: () => void }[] = []

  constructor(parts: TopicProducerParts) {
    this.#parts = parts
    this.#producerId = parts.producerId
  }

  /** Queues the message at once. @throws SluiceError QUEUE_FULL */
  publish({ json, sizeBytes, acks }: EncodedMessage): Promise<Published> {
    const { queueBytes, limits } = this.#parts
    queueBytes.take(sizeBytes)
    this.#queuedCount++
    return new Promise((resolve, reject) => {
      const deadline = performance.now() + limits.timeoutMs
      this.#queue.push({ json, acks, sizeBytes, deadline, resolve, reject })
      if (!this.#isRunning) void this.#run()
      else if (this.#queue.length >= limits.batchMessagesMax) this.#hurry?.()
    })
  }

  /** Resolves once every message that was published before is stored, or given up. */
  flush(): Promise<void> {
    if (this.#settledCount === this.#queuedCount) return Promise.resolve()
    this.#hurry?.()
    return new Promise((resolve) => this.#flushes.push({ upTo: this.#queuedCount, resolve }))
  }

  /** As `flush`, and removes the producer if it is this object's own. */
  async close(): Promise<void> {
    await this.flush()
    if (this.#producerId === undefined || this.#parts.producerId !== undefined) return
    const { calls, topic } = this.#parts
    const body = { producer_id: this.#producerId, topic_name: topic }
    const deadline = performance.now() + END_MS
    // A producer that stays is only a row more in the table of dead ones.
    await calls.post('producer/deregister', body, { deadline }).catch(() => undefined)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#queue.length > 0) {
      await this.#gather()
      const batch = this.#takeBatch()
      await this.#send(batch)
      this.#settledCount += batch.length
      this.#parts.queueBytes.giveBack(batch.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
      for (const { resolve } of this.#flushes.filter(({ upTo }) => upTo <= this.#settledCount)) resolve()
      this.#flushes = this.#flushes.filter(({ upTo }) => upTo > this.#settledCount)
    }
    this.#isRunning = false
  }

  /** What is published in the same turn of the event loop, or within `batchWaitMs`, travels together. */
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

  /** Settles every message of the batch; never throws. */
  async #send(batch: readonly Waiting[], mayRegister = true): Promise<void> {
    try {
      const places = await this.#call(batch)
      for (const [i, { resolve }] of batch.entries()) resolve(places[i]!)
    } catch (error) {
      const { code, outcome } =
        error instanceof SluiceError ? error : { code: 'INTERNAL', outcome: 'unknown' }
      const isOwn = this.#parts.producerId === undefined
      if (isOwn && (code === 'PRODUCER_NOT_FOUND' || code === 'TOPIC_NOT_FOUND')) {
        this.#producerId = undefined
        // There is a new topic of the same name.
        if (code === 'PRODUCER_NOT_FOUND' && mayRegister) return this.#send(batch, false)
      }
      if (batch.length > 1 && outcome === 'no' && PERHAPS_ONE.has(code)) {
        const middle = batch.length >> 1
        await this.#send(batch.slice(0, middle))
        await this.#send(batch.slice(middle))
      } else for (const { reject } of batch) reject(error)
    }
  }

  async #call(batch: readonly Waiting[]): Promise<readonly Published[]> {
    const { topic, calls, clockOffsetMs = 0 } = this.#parts
    // The newest message decides how long it is worth trying: those behind it wait for this batch in any case.
    const { deadline } = batch.at(-1)!
    this.#producerId ??= await registerProducer(calls, topic, deadline)
    const messages = batch.map(({ json }) => json).join(',')
    const offset = clockOffsetMs === 0 ? '' : `,"clock_offset_ms":${clockOffsetMs}`
    const acks = acksOf(batch)
    const wait = acks === undefined ? '' : `,"acks":${JSON.stringify(acks)}`
    const head = `{"producer_id":${this.#producerId},"topic_name":${JSON.stringify(topic)}${offset}${wait}`
    const answer = await calls.post('producer/produce', `${head},"messages":[${messages}]}`, { deadline })
    const places = answer['messages']
    if (Array.isArray(places) && places.length === batch.length) {
      // A cluster of a version that does not say it always waits for the majority.
      const durability = answer['durability'] === 'leader' ? 'leader' : 'quorum'
      return (places as Omit<Published, 'durability'>[]).map((place) => ({ ...place, durability }))
    }
    throw new SluiceError('NOT_SLUICE', 'an answer to a produce call does not say where the messages are', {
      retriable: false,
      outcome: 'unknown',
    })
  }
}

/** The least that is enough for every message. What the topic says is enough for those that leave it to the topic. */
function acksOf(batch: readonly Waiting[]): PublishOptions['acks'] {
  if (batch.some(({ acks }) => acks === 'quorum')) return 'quorum'
  return batch.every(({ acks }) => acks === 'leader') ? 'leader' : undefined
}

/** Makes the topic when there is none. */
export async function registerProducer(
  calls: ClusterCalls,
  topic: string,
  deadline: number,
): Promise<number> {
  const answer = await calls.post('producer/register', { topic_name: topic }, { deadline })
  return Number(answer['producer_id'])
}
