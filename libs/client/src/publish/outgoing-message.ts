import { invalidMessage } from '../sluice-error.js'
import type { JobOptionFields } from './job-options.js'
import { bytesOf, type DelayOptions, PLAUSIBLE_TIME_MIN_MS, type PublishOptions } from './publish-options.js'
import { jsonOf } from './value-json.js'

/** A message for `publishAll`: its value, and the options of `publish`. */
export interface OutgoingMessage<Value = unknown> extends DelayOptions {
  /** A string or bytes, which are sent unchanged, or any other value, which is sent as JSON. */
  readonly value: Value
}

/** The result of a publish: the position at which the message is stored. */
export interface Published {
  /** The name of the partition, such as `orders.1`. */
  readonly partition: string
  /** The position of the message in its partition. */
  readonly offset: number
  /** The message's timestamp, in milliseconds since the epoch. */
  readonly timestamp: number
  /**
   * Set if a message with this `id` or `dedupKey` was already stored. `partition` and `offset` then refer to the
   * original. While the original is delayed, it has no position, and the result is a `Delayed` instead.
   */
  readonly duplicate?: true
  /** The `dedupGroup` that was passed to `publish`, which is the default group of `job()`. */
  readonly group?: string
  /**
   * How durably the message was stored when the publish resolved. `quorum`: a majority of the partition's replicas has
   * it on disk. `leader`: possibly only the partition's leader has it.
   */
  readonly durability: 'quorum' | 'leader'
}

/** The result of publishing a delayed message. It gets its partition and offset when it is due. */
export interface Delayed extends Pick<Published, 'duplicate' | 'durability' | 'group'> {
  /** When the message is appended to its topic, in milliseconds since the epoch. */
  readonly deliverAt: number
  /** The delayed message's name, if one was passed to `publish`. */
  readonly scheduleId?: string
  /** The id of the job. */
  readonly id: string
  /** The name of the job's topic. */
  readonly topic: string
}

/** The result of publishing in a transaction, which `job()` accepts. */
export interface OutboxReceipt extends Pick<Published, 'group'> {
  /** The id of this job, or of its original if the relay finds that it is a duplicate. */
  readonly id: string
  /** The name of the job's topic. */
  readonly topic: string
}

export type PublishResult = Published | Delayed

export interface EncodedMessage {
  readonly value: string | Uint8Array
  readonly valueBytes: number
  /** The message's other fields in a produce request, as JSON, each with a comma before it. */
  readonly fields: string
  readonly sizeBytes: number
  readonly acks: PublishOptions['acks']
  readonly scheduleId?: string | undefined
  readonly dedupGroup?: string | undefined
}

/** The encoded form of a typed topic's `null`, which is stored as a null value. */
export const TOMBSTONE: unique symbol = Symbol('tombstone')

const ENTRY_BYTES = '{"message":""}'.length

/**
 * Encodes a message for a produce request. String and binary values are sent unchanged, and any other value as JSON.
 * @param options must have passed `checkPublishOptions`
 * @param commonHeaders headers to add, unless the message has a header of the same name
 * @throws SluiceError INVALID_MESSAGE
 */
export function encodeMessage(
  given: unknown,
  options: DelayOptions,
  commonHeaders: PublishOptions['headers'],
): EncodedMessage {
  if (given === TOMBSTONE)
    return encodeMessage('', { ...options, tombstone: options.tombstone ?? true }, commonHeaders)
  const bytes = typeof given === 'string' ? undefined : bytesOf(given)
  // The bytes are copied, because the caller may reuse its buffer.
  const value = bytes === undefined ? textOf(given, options) : Buffer.from(bytes)
  const valueBytes = Buffer.byteLength(value)
  if (options.tombstone === true && valueBytes > 0)
    throw invalidMessage('the value of a tombstone must be null or empty')
  const fields = fieldsOf(options, commonHeaders)
  const sizeBytes = ENTRY_BYTES + valueBytes + (fields === '' ? 0 : Buffer.byteLength(fields))
  return {
    value,
    valueBytes,
    fields,
    sizeBytes,
    acks: options.acks,
    scheduleId: options.scheduleId ?? undefined,
    dedupGroup: options.dedupGroup ?? undefined,
  }
}

export function withJobOptions(
  message: EncodedMessage,
  options: JobOptionFields | undefined,
): EncodedMessage {
  if (options === undefined) return message
  const added = `,${JSON.stringify(options).slice(1, -1)}`
  return { ...message, fields: message.fields + added, sizeBytes: message.sizeBytes + added.length }
}

function fieldsOf(options: DelayOptions, commonHeaders: PublishOptions['headers']): string {
  const { key, headers, partition, id, dedupKey } = options
  const timestamp = options.timestamp ?? undefined
  const delayMs = options.delayMs ?? undefined
  const deliverAt = options.deliverAt ?? undefined
  const expiresInMs = options.expiresInMs ?? undefined
  const expiresAt = options.expiresAt ?? undefined
  const tombstone = options.tombstone === true ? true : undefined
  if (
    (tombstone ?? expiresInMs ?? expiresAt) === undefined &&
    (key ?? headers ?? commonHeaders ?? timestamp ?? partition ?? id ?? dedupKey ?? delayMs ?? deliverAt) ===
      undefined
  )
    return ''
  const keyBytes = typeof key === 'object' ? bytesOf(key) : undefined
  const json = JSON.stringify({
    tombstone,
    key: keyBytes === undefined ? key : undefined,
    key_base64: keyBytes?.toString('base64'),
    headers: commonHeaders === undefined ? headers : { ...commonHeaders, ...headers },
    timestamp: timestamp === undefined ? undefined : millisecondsOf(timestamp),
    partition,
    message_id: id,
    dedup_key: dedupKey,
    dedup_until: options.dedupUntil ?? undefined,
    dedup_group: options.dedupGroup ?? undefined,
    // Both are rounded up, so that the message is never early.
    delay_ms: delayMs === undefined ? undefined : Math.ceil(delayMs),
    deliver_at: deliverAt === undefined ? undefined : dueTimeOf(deliverAt),
    schedule_id: options.scheduleId ?? undefined,
    expires_in_ms: expiresInMs === undefined ? undefined : Math.ceil(expiresInMs),
    expires_at: expiresAt === undefined ? undefined : Math.floor(millisecondsOf(expiresAt)),
  })
  return `,${json.slice(1, -1)}`
}

/** Converts `deliverAt` to milliseconds. Any time in the past means now, but the cluster rejects a very early one. */
function dueTimeOf(deliverAt: Date | number): number {
  const ms = Math.ceil(millisecondsOf(deliverAt))
  return ms < PLAUSIBLE_TIME_MIN_MS ? 0 : ms
}

/** Converts a time to milliseconds. It rejects an invalid date, which JSON would send as `null`. */
export function millisecondsOf(time: Date | number): number {
  const ms = Number(time)
  if (Number.isFinite(ms)) return ms
  throw invalidMessage('the time is not a valid date')
}

function textOf(value: unknown, options: PublishOptions): string {
  if (typeof value === 'string') return value
  return value === null && options.tombstone === true ? '' : jsonOf(value)
}
