import { inspect } from 'node:util'
import { SluiceError } from '../sluice-error.js'
import type { Delivery } from './delivery.js'
import { checkExtendOptions, checkNackOptions } from './option-checks.js'

export interface NackOptions {
  /** Delay before the message is redelivered, up to 24 hours, in milliseconds. Default: the group's retry delay. */
  readonly delayMs?: number | undefined
  /** Why the attempt failed, for the dead letter. An `UnrecoverableError` dead-letters the message at once. */
  readonly error?: unknown
}

export interface ExtendOptions {
  /** How long the lease lasts from now, up to 24 hours, in milliseconds. Default and minimum: the group's `leaseMs`. */
  readonly leaseMs?: number | undefined
}

/** A received message. Of `ack`, `nack` and `release`, only the first call has an effect. */
export interface Message {
  readonly topic: string
  /** Name of its partition, such as `orders.1`. */
  readonly partition: string
  readonly offset: number
  /** Milliseconds since 1970. */
  readonly timestamp: number
  /** Bytes when it is no text; absent for a message without a key. */
  readonly key?: string | Uint8Array
  /** The `dedupKey` that the message was published with. */
  readonly dedupKey?: string
  readonly headers: Readonly<Record<string, string>>
  /** The value as text. Throws a SluiceError when it is no text: then there are only `bytes`. */
  readonly text: string
  readonly bytes: Uint8Array
  /** The number of this attempt, starting at 1. Always 1 without a group. */
  readonly deliveryCount: number
  /** With `order: 'time'`: messages with later times came before. */
  readonly isLate: boolean
  /** The value, parsed. Throws a SluiceError when it is not JSON. */
  // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- callers say what they published
  json<Value = unknown>(): Value
  /**
   * Aborts when the lease is lost, or when the timeout of `close()` expires. The message is then redelivered, whatever the
   * handler returns.
   */
  readonly signal: AbortSignal
  /**
   * Acknowledges the message, so that it is not redelivered. A handler that returns, and a loop that asks for the next message,
   * do so automatically: call it before `break` and `return`.
   */
  ack(): void
  /** Fails this attempt. The message is redelivered, or dead-lettered after its last attempt. Needs a group. */
  nack(options?: NackOptions): void
  /** Returns a message that was not processed to the group, without using up an attempt. Needs a group. */
  release(): void
  /**
   * Extends the lease now. Leases are extended automatically, so await this only before code that blocks the event loop for
   * more than half a lease.
   * @throws SluiceError LEASE_EXPIRED when the lease is already lost
   */
  extend(options?: ExtendOptions): Promise<void>
}

/** A message in an answer of the API. */
export interface MessageFields {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  readonly message?: string
  readonly message_base64?: string
  readonly key?: string
  readonly key_base64?: string
  readonly dedup_key?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Names this delivery; only where each message is acknowledged. */
  readonly ack_id?: string
  readonly delivery_count?: number
  readonly last_attempt?: boolean
  readonly late?: boolean
}

export class ReceivedMessage implements Message {
  readonly topic: string
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  declare readonly key?: string | Uint8Array
  declare readonly dedupKey?: string
  readonly headers: Readonly<Record<string, string>>
  readonly deliveryCount: number
  readonly isLate: boolean
  readonly #value: string | Uint8Array
  readonly #delivery: Delivery

  constructor(fields: MessageFields, delivery: Delivery) {
    this.topic = delivery.owner.topic
    this.partition = fields.partition
    this.offset = fields.offset
    this.timestamp = fields.timestamp
    const key = fields.key_base64 === undefined ? fields.key : Buffer.from(fields.key_base64, 'base64')
    if (key !== undefined) this.key = key
    if (fields.dedup_key !== undefined) this.dedupKey = fields.dedup_key
    this.headers = fields.headers ?? {}
    this.deliveryCount = fields.delivery_count ?? 1
    this.isLate = fields.late === true
    this.#value = fields.message ?? Buffer.from(fields.message_base64 ?? '', 'base64')
    this.#delivery = delivery
  }

  get text(): string {
    if (typeof this.#value === 'string') return this.#value
    throw this.#unreadable('is no text')
  }

  get bytes(): Uint8Array {
    return typeof this.#value === 'string' ? Buffer.from(this.#value) : this.#value
  }

  // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- see Message
  json<Value = unknown>(): Value {
    const { text } = this
    try {
      return JSON.parse(text) as Value
    } catch (error) {
      throw this.#unreadable('is not JSON', error)
    }
  }

  get signal(): AbortSignal {
    return this.#delivery.signal
  }

  ack(): void {
    this.#delivery.owner.ack(this.#delivery)
  }

  nack(options: NackOptions = {}): void {
    checkNackOptions(options)
    this.#requireLease('nack')
    this.#delivery.owner.nack(this.#delivery, options)
  }

  release(): void {
    this.#requireLease('release')
    this.#delivery.owner.release(this.#delivery)
  }

  extend(options: ExtendOptions = {}): Promise<void> {
    checkExtendOptions(options)
    const extended = this.#delivery.owner.extend(this.#delivery, options.leaseMs)
    // A caller that does not await it must not crash the process: `signal` reports a lost lease too.
    extended.catch(() => undefined)
    return extended
  }

  /** Shows the value, which `console.log` would leave out because it is private. */
  [inspect.custom](_depth: number, options: object): string {
    const value = typeof this.#value === 'string' ? { text: this.#value } : { bytes: this.#value }
    return `Message ${inspect({ ...Object.fromEntries(Object.entries(this)), ...value }, options)}`
  }

  #requireLease(method: string): void {
    if (this.#delivery.ackId === undefined)
      throw new TypeError(`message.${method}() needs a group, because nothing is redelivered without one.`)
  }

  #unreadable(reason: string, cause?: unknown): SluiceError {
    const message = `the message at offset ${this.offset} of ${this.partition} ${reason}`
    return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
  }
}
