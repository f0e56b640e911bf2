import { invalidMessage } from '../sluice-error.js'
import { bytesOf, type PublishOptions } from './publish-options.js'
import { jsonOf } from './value-json.js'

/** A message of `publishAll`. */
export interface OutgoingMessage<Value = unknown> extends PublishOptions {
  readonly value: Value
}

/** Where a message is stored. */
export interface Published {
  /** Name of the partition, such as `orders.1`. */
  readonly partition: string
  readonly offset: number
  /** Milliseconds since 1970. */
  readonly timestamp: number
  /** A message with this `id` or `dedupKey` was stored before; partition and offset are those of that message. */
  readonly duplicate?: true
  /** The message is on the disks of a majority of its partition's brokers, or perhaps only on that of the leader. */
  readonly durability: 'quorum' | 'leader'
}

/** A message that is ready to be queued. */
export interface EncodedMessage {
  /** An entry of `messages` in a produce request. */
  readonly json: string
  readonly sizeBytes: number
  readonly acks: PublishOptions['acks']
}

/**
 * Strings and bytes are sent as they are, and everything else as JSON.
 * @param options have passed `checkPublishOptions`
 * @param commonHeaders apply unless the message has a header of the same name
 * @throws SluiceError INVALID_MESSAGE
 */
export function encodeMessage(
  value: unknown,
  options: PublishOptions,
  commonHeaders: PublishOptions['headers'],
): EncodedMessage {
  const { key, headers, partition, id, dedupKey, acks } = options
  const timestamp = options.timestamp ?? undefined
  const valueBytes = typeof value === 'string' ? undefined : bytesOf(value)
  const keyBytes = typeof key === 'object' ? bytesOf(key) : undefined
  const json = JSON.stringify({
    message: valueBytes === undefined ? textOf(value) : undefined,
    message_base64: valueBytes?.toString('base64'),
    key: keyBytes === undefined ? key : undefined,
    key_base64: keyBytes?.toString('base64'),
    headers: commonHeaders === undefined ? headers : { ...commonHeaders, ...headers },
    timestamp: timestamp === undefined ? undefined : millisecondsOf(timestamp),
    partition,
    message_id: id,
    dedup_key: dedupKey,
  })
  return { json, sizeBytes: Buffer.byteLength(json), acks }
}

/** JSON has no NaN: the time of an invalid date would be taken for none at all. */
export function millisecondsOf(time: Date | number): number {
  const ms = Number(time)
  if (Number.isFinite(ms)) return ms
  throw invalidMessage('the time is no valid date')
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : jsonOf(value)
}
