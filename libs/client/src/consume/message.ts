import { SluiceError } from '../sluice-error.js'

/** A message as a subscription gives it. */
export interface Message {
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
  /** Of a group: how often the message was given to a reader, this time included. Else 1. */
  readonly deliveryCount: number
  /** With `order: 'time'`: messages with later times came before. */
  readonly isLate: boolean
  /** The value, parsed. Throws a SluiceError when it is not JSON. */
  // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- callers say what they published
  json<Value = unknown>(): Value
  /**
   * The message is done, and no member of the group gets it again. Asking for the next message says the same of this one, so
   * it is needed only before `break` and `return`.
   */
  ack(): void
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
  readonly late?: boolean
}

export class ReceivedMessage implements Message {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  declare readonly key?: string | Uint8Array
  declare readonly dedupKey?: string
  readonly headers: Readonly<Record<string, string>>
  readonly deliveryCount: number
  readonly isLate: boolean
  readonly #value: string | Uint8Array
  readonly #onAck: () => void

  constructor(fields: MessageFields, onAck: () => void) {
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
    this.#onAck = onAck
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

  ack(): void {
    this.#onAck()
  }

  #unreadable(reason: string, cause?: unknown): SluiceError {
    const message = `the message at offset ${this.offset} of ${this.partition} ${reason}`
    return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
  }
}
