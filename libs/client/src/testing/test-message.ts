import { isUtf8 } from 'node:buffer'
import { encodeProgress } from '../consume/settle/job-values.js'
import type { Message, NackOptions } from '../consume/message.js'
import { DEFAULT_GROUP } from '../consume/options.js'
import {
  type MessageDelivery,
  type MessageFields,
  ReceivedMessage,
} from '../consume/handler/received-message.js'
import { parseExactJson } from '../exact-json.js'
import { jobOptionFields } from '../publish/job-options.js'
import { encodeMessage } from '../publish/outgoing-message.js'
import { checkPublishOptions, PUBLISH_OPTIONS } from '../publish/publish-options.js'
import { abortSignal, checker, integer, ofType, oneOf } from '../value-checks.js'

type Settable =
  | 'topic'
  | 'group'
  | 'partition'
  | 'offset'
  | 'timestamp'
  | 'receiptId'
  | 'key'
  | 'dedupKey'
  | 'headers'
  | 'isTombstone'
  | 'priority'
  | 'deliveryCount'
  | 'maxDeliveries'
  | 'isLastAttempt'
  | 'previousLeaseExpired'
  | 'isLate'
  | 'signal'

/** The properties of a test message. By default, it is the first attempt at offset 0 of the topic `test`, in the group `workers`. */
export type TestMessageOptions = { readonly [Name in Settable]?: Message[Name] | undefined }

/** A call of `ack`, `nack` or `release`. A `retryAfter` is converted to `delayMs`. */
export interface Settlement {
  readonly kind: 'ack' | 'nack' | 'release'
  readonly result?: unknown
  readonly discard?: boolean
  readonly error?: unknown
  readonly delayMs?: number
}

/** A message that records what its handler does, instead of sending it to a cluster. */
export interface TestMessage extends Message {
  /** The first call of `ack`, `nack` or `release`, if there was one. */
  readonly settlement: Settlement | undefined
  /** The values that were passed to `progress` before the settlement. */
  readonly progressValues: readonly unknown[]
}

const METHOD = 'createTestMessage()'
const flag = oneOf(true, false)
const position = integer(0, Number.MAX_SAFE_INTEGER)
const checkOptions = checker(
  METHOD,
  {
    topic: ofType('string'),
    group: ofType('string'),
    partition: ofType('string'),
    offset: position,
    timestamp: position,
    receiptId: ofType('string'),
    key: undefined,
    dedupKey: undefined,
    headers: undefined,
    isTombstone: flag,
    deliveryCount: integer(1, Number.MAX_SAFE_INTEGER),
    maxDeliveries: integer(1, 1000),
    priority: integer(-(2 ** 31), 2 ** 31 - 1),
    isLastAttempt: flag,
    previousLeaseExpired: flag,
    isLate: flag,
    signal: abortSignal,
  } satisfies Record<Settable, unknown>,
  {},
)

/**
 * Creates a message for a test that calls a handler directly. Its methods check their options as in a worker.
 *
 * @param value is encoded as by `publish()`: a string or bytes stay unchanged, and any other value becomes JSON
 * @throws TypeError, RangeError for an invalid option; SluiceError INVALID_MESSAGE for a value, key or header that
 * `publish()` would reject
 */
export function createTestMessage(value: unknown, options: TestMessageOptions = {}): TestMessage {
  checkOptions(options)
  const delivery = new RecordedDelivery(options)
  const message = new ReceivedMessage(fieldsOf(value, delivery.topic, options), delivery)
  return Object.defineProperties<Message>(message, {
    settlement: { get: () => delivery.settlement },
    progressValues: { value: delivery.progressValues },
  }) as TestMessage
}

function fieldsOf(given: unknown, topic: string, options: TestMessageOptions): MessageFields {
  const { key, headers, dedupKey, receiptId, isTombstone = false } = options
  const published = { key, headers, dedupKey, tombstone: isTombstone }
  checkPublishOptions(published, PUBLISH_OPTIONS)
  const { value } = encodeMessage(given, published, undefined)
  const receivedKey = (key ?? undefined) === undefined ? undefined : asReceived(key!)
  return {
    partition: options.partition ?? `${topic}.1`,
    offset: options.offset ?? 0,
    timestamp: options.timestamp ?? Date.now(),
    message: asReceived(value),
    tombstone: isTombstone,
    job_options: { ...jobOptionFields({ priority: options.priority }) },
    headers: { ...headers },
    priority: options.priority ?? 0,
    delivery_count: options.deliveryCount ?? 1,
    previous_lease_expired: options.previousLeaseExpired ?? false,
    late: options.isLate ?? false,
    ...(typeof receivedKey === 'string' && { key: receivedKey }),
    ...(typeof receivedKey === 'object' && { key_base64: receivedKey.toString('base64') }),
    ...(typeof dedupKey === 'string' && { dedup_key: dedupKey }),
    ...(typeof receiptId === 'string' && { receipt_id: receiptId }),
  }
}

/** The cluster delivers valid UTF-8 as a string. */
function asReceived(data: string | Uint8Array): string | Buffer {
  const bytes = Buffer.from(data)
  return isUtf8(bytes) ? bytes.toString() : bytes
}

class RecordedDelivery implements MessageDelivery {
  readonly topic: string
  readonly group: string
  readonly ackId = 'test'
  /** No job of a cluster waits for a test message. */
  readonly isRunning = false
  readonly signal: AbortSignal
  readonly isLastAttempt: boolean
  readonly deliveriesMax: number
  readonly progressValues: unknown[] = []
  rejectedCall: MessageDelivery['rejectedCall']
  settlement: Settlement | undefined
  discards = false
  #result: unknown

  constructor({ topic, group, signal, isLastAttempt, deliveryCount, maxDeliveries }: TestMessageOptions) {
    const count = deliveryCount ?? 1
    this.topic = topic ?? 'test'
    this.group = group ?? DEFAULT_GROUP
    this.signal = signal ?? new AbortController().signal
    this.deliveriesMax = maxDeliveries ?? (isLastAttempt === true ? count : count + 1)
    this.isLastAttempt = isLastAttempt ?? count >= this.deliveriesMax
  }

  setResult(value: unknown): void {
    this.#result = value
  }

  progress(value: unknown): void {
    if (this.settlement !== undefined) return
    const { json = '' } = encodeProgress(value)
    this.progressValues.push(json === '' ? value : parseExactJson(json))
  }

  ack(): void {
    this.settlement ??= {
      kind: 'ack',
      ...(this.#result !== undefined && { result: this.#result }),
      ...(this.discards && { discard: true }),
    }
  }

  ackAndWait(): Promise<boolean> {
    const isFirst = this.settlement === undefined
    this.ack()
    return Promise.resolve(isFirst)
  }

  nack({ delayMs, error }: NackOptions): void {
    this.settlement ??= {
      kind: 'nack',
      ...(delayMs !== undefined && { delayMs }),
      ...(error !== undefined && { error }),
    }
  }

  release(delayMs: number): void {
    this.settlement ??= { kind: 'release', delayMs }
  }

  extend(): Promise<void> {
    return this.signal.aborted ? Promise.reject(this.signal.reason as Error) : Promise.resolve()
  }
}
