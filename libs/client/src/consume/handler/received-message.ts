import { inspect } from 'node:util'
import { parseExactJson } from '../../exact-json.js'
import { jobOptionsOf } from '../../publish/job-options.js'
import { SluiceError } from '../../sluice-error.js'
import { markRejectedCall } from './failure.js'
import type { ExtendOptions, Message, MessageHeader, NackOptions, ReleaseOptions } from '../message.js'
import {
  checkAckOptions,
  checkNoTransaction,
  isDiscard,
  leaseMsOf,
  nackDelayOf,
  releaseDelayOf,
} from './message-options.js'

/** A message in a response of the API. */
export interface MessageFields {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  /** The value. It is bytes only if it is not UTF-8, and arrived over the WebSocket connection. */
  readonly message?: string | Uint8Array
  readonly message_base64?: string
  readonly tombstone?: boolean
  readonly key?: string
  readonly key_base64?: string
  readonly dedup_key?: string
  readonly receipt_id?: string
  readonly headers?: Readonly<Record<string, string>>
  /** The headers in order, with binary values. Present only if `headers` cannot represent them exactly. */
  readonly header_list?: readonly { readonly name: string; readonly value_base64?: string }[]
  /**
   * The id with which the delivery is acked, nacked, released or extended. Present only with per-message
   * acknowledgement.
   */
  readonly ack_id?: string
  readonly log_epoch?: number
  readonly delivery_count?: number
  /** The job's own limit of attempts, if it has one. */
  readonly max_deliveries?: number
  readonly priority?: number
  readonly job_options?: { readonly expires_at?: number }
  /**
   * How many more of the job's leases may expire without failing it. Present only in a group with `maxStalls`.
   */
  readonly stalls_left?: number
  readonly last_attempt?: boolean
  readonly previous_lease_expired?: boolean
  readonly late?: boolean
  readonly expires_in_ms?: number
  readonly retry_delay_ms?: number
}

export interface MessageDelivery {
  readonly topic: string
  readonly group: string | undefined
  /** Undefined without per-message acknowledgement. */
  readonly ackId: string | undefined
  readonly signal: AbortSignal
  readonly isLastAttempt: boolean
  readonly deliveriesMax: number
  /** Whether user code has received the message, and has not settled it yet. */
  readonly isRunning: boolean
  /** The method that most recently threw because its options were invalid. */
  rejectedCall: 'ack' | 'nack' | 'release' | 'extend' | undefined
  /** Whether the ack discards the job. */
  discards: boolean
  setResult(value: unknown): void
  progress(value: unknown): void
  ack(): void
  ackAndWait(): Promise<boolean>
  nack(options: NackOptions): void
  release(delayMs: number): void
  extend(leaseMs: number | undefined): Promise<void>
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
  readonly previousLeaseExpired: boolean
  readonly isLate: boolean
  readonly isTombstone: boolean
  readonly #value: string | Uint8Array
  readonly #headerList: MessageFields['header_list']
  readonly #receiptId: string | undefined
  readonly #priority: number
  readonly #jobOptions: MessageFields['job_options']
  readonly #delivery: MessageDelivery

  constructor(fields: MessageFields, delivery: MessageDelivery) {
    this.topic = delivery.topic
    this.partition = fields.partition
    this.offset = fields.offset
    this.timestamp = fields.timestamp
    const key = fields.key_base64 === undefined ? fields.key : Buffer.from(fields.key_base64, 'base64')
    if (key !== undefined) this.key = key
    if (fields.dedup_key !== undefined) this.dedupKey = fields.dedup_key
    this.headers = fields.headers ?? {}
    this.deliveryCount = fields.delivery_count ?? 1
    this.previousLeaseExpired = fields.previous_lease_expired === true
    this.isLate = fields.late === true
    this.isTombstone = fields.tombstone === true
    this.#headerList = fields.header_list
    this.#receiptId = fields.receipt_id
    this.#priority = fields.priority ?? 0
    this.#jobOptions = fields.job_options
    this.#value = fields.message ?? Buffer.from(fields.message_base64 ?? '', 'base64')
    this.#delivery = delivery
  }

  get group(): string | undefined {
    return this.#delivery.group
  }

  get priority(): number {
    return this.#priority
  }

  get jobOptions(): Message['jobOptions'] {
    const fields = this.#jobOptions ?? {}
    return {
      ...jobOptionsOf(fields),
      ...(fields.expires_at !== undefined && { expiresAt: fields.expires_at }),
    }
  }

  get maxDeliveries(): number {
    return this.#delivery.ackId === undefined ? 1 : this.#delivery.deliveriesMax
  }

  get jobId(): string {
    return `${this.partition}:${this.offset}:${this.timestamp}`
  }

  get receiptId(): string {
    return this.#receiptId ?? this.jobId
  }

  get isLastAttempt(): boolean {
    return this.#delivery.isLastAttempt
  }

  get headerList(): readonly MessageHeader[] {
    if (this.#headerList === undefined)
      return Object.entries(this.headers).map(([name, text]) => ({ name, value: Buffer.from(text) }))
    return this.#headerList.map(({ name, value_base64: base64 }) => ({
      name,
      value: base64 === undefined ? null : Buffer.from(base64, 'base64'),
    }))
  }

  get text(): string {
    if (typeof this.#value === 'string') return this.#value
    throw this.#unreadable('is not UTF-8 text; read its bytes instead')
  }

  get bytes(): Uint8Array {
    return typeof this.#value === 'string' ? Buffer.from(this.#value) : this.#value
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- see Message
  json<Value = unknown>(): Value {
    const { text } = this
    try {
      return parseExactJson(text) as Value
    } catch (error) {
      throw this.#unreadable('is not JSON', error)
    }
  }

  get signal(): AbortSignal {
    return this.#delivery.signal
  }

  ack(options?: unknown): void {
    if (options !== undefined) this.#prepareAck('ack', options)
    this.#delivery.ack()
  }

  ackAndWait(options?: unknown): Promise<boolean> {
    this.#requireJob('message.ackAndWait()')
    if (options !== undefined) this.#prepareAck('ackAndWait', options)
    return this.#delivery.ackAndWait()
  }

  progress(value: unknown): void {
    this.#requireJob('message.progress()')
    this.#delivery.progress(value)
  }

  nack(options: NackOptions = {}): void {
    const delayMs = this.#checked('nack', () => nackDelayOf(options))
    this.#requireLease('nack')
    this.#delivery.nack({ delayMs, error: options.error })
  }

  /** Nacks a group's message that no handler has received, unless it is settled. @internal */
  static failSkipped(message: Message, error: Error): void {
    if (#delivery in message && message.#delivery.ackId !== undefined) message.#delivery.nack({ error })
  }

  /** Returns true if the value is a message whose job in this group is running in this process. @internal */
  static isRunningIn(group: string, value: unknown): boolean {
    if (typeof value !== 'object' || value === null || !(#delivery in value)) return false
    return value.#delivery.isRunning && value.#delivery.group === group
  }

  release(options: ReleaseOptions = {}): void {
    this.#requireLease('release')
    this.#delivery.release(this.#checked('release', () => releaseDelayOf(options)))
  }

  extend(options: ExtendOptions = {}): Promise<void> {
    const extended = this.#delivery.extend(this.#checked('extend', () => leaseMsOf(options)))
    // The rejection is marked as handled, so that a caller that does not await it cannot crash the process. `signal` also
    // reports a lost lease.
    extended.catch(() => undefined)
    return extended
  }

  /** Shows the value, which `console.log` would leave out because it is private. @internal */
  [inspect.custom](_depth: number, options: object): string {
    const value = typeof this.#value === 'string' ? { text: this.#value } : { bytes: this.#value }
    return `Message ${inspect({ ...Object.fromEntries(Object.entries(this)), ...value }, options)}`
  }

  #prepareAck(method: string, options: unknown): void {
    this.#checked('ack', () => checkNoTransaction(`message.${method}()`, options))
    if (typeof options !== 'object' || options === null) return
    checkAckOptions(`message.${method}()`, options)
    if ('discard' in options && this.#checked('ack', () => isDiscard(options.discard))) {
      this.#requireJob(`message.${method}({ discard })`)
      this.#delivery.discards = true
    }
    if (!('result' in options)) return
    this.#requireJob(`message.${method}({ result })`)
    this.#delivery.setResult(options.result)
  }

  /**
   * Runs the option check of a method, and records the method if the check throws. `Settlements.nack` then delays the
   * redelivery, because the same mistake would otherwise use up every attempt at once.
   */
  #checked<Value>(method: MessageDelivery['rejectedCall'], check: () => Value): Value {
    try {
      return check()
    } catch (error) {
      this.#delivery.rejectedCall = method
      markRejectedCall(error)
      throw error
    }
  }

  #requireLease(method: string): void {
    if (this.#delivery.ackId === undefined)
      throw new TypeError(`message.${method}() needs a group, because nothing is redelivered without one.`)
  }

  #requireJob(call: string): void {
    if (this.#delivery.ackId === undefined)
      throw new TypeError(`${call} needs a group, because a job's status belongs to one.`)
  }

  #unreadable(reason: string, cause?: unknown): SluiceError {
    const message = `the message at offset ${this.offset} of ${this.partition} ${reason}`
    return new SluiceError('INVALID_MESSAGE', message, { retriable: false, outcome: 'no', cause })
  }
}
