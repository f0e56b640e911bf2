import {
  BrokerError,
  DURABILITIES,
  type Durability,
  OWN_HEADER_PREFIX,
  parsePartitionName,
  type ProducerId,
  toProducerId,
  type TopicName,
} from '@sluice/domain'
import { RequestFields, shown, toInteger, TOPIC_SPELLINGS } from './request-fields.js'
import { toTimestamp } from './timestamp.js'

/** A message as a client sent it, not yet bytes. */
export interface MessageInput {
  readonly value: string | Uint8Array
  readonly key: string | Uint8Array | undefined
  readonly headers: Readonly<Record<string, string>> | undefined
  /** Milliseconds since 1970. */
  readonly timestamp: number | undefined
  readonly partition: number | undefined
  /** The producer's name for this message: sent again, it is not stored again. */
  readonly messageId: string | undefined
  /** The topic stores one message with this key within its window, whichever producer sends it. */
  readonly dedupKey: string | undefined
}

export interface ProduceRequest {
  readonly producerId: ProducerId
  readonly topic: TopicName
  /** How the caller spelt the topic's field, for errors. */
  readonly topicField: string
  readonly messages: readonly MessageInput[]
  /** What is to be added to the timestamps that the producer gave. Milliseconds; `undefined`: it did not say. */
  readonly clockOffsetMs: number | undefined
  /** What the answer waits for; `undefined`: what the topic says. */
  readonly acks: Durability | undefined
  /** The form with `message`, which is answered with one offset. */
  readonly single: boolean
}

export interface MessageLimits {
  readonly messageBytesMax: number
}

export const MESSAGES_PER_CALL_MAX = 10_000
const HEADERS_MAX = 100
/** A day, milliseconds. */
export const CLOCK_OFFSET_MS_MAX = 86_400_000
export const MESSAGE_ID_CHARACTERS_MAX = 200

const MESSAGE_FIELDS = [
  'message',
  'message_base64',
  'key',
  'key_base64',
  'headers',
  'timestamp',
  'partition',
  'message_id',
  'dedup_key',
] as const
const IN_LIST: ReadonlySet<string> = new Set(MESSAGE_FIELDS)
const SINGLE: ReadonlySet<string> = new Set([
  'producer_id',
  'clock_offset_ms',
  'acks',
  'topic_name',
  'topic',
  'messages',
  ...MESSAGE_FIELDS,
])

/** @throws BrokerError INVALID_REQUEST, MESSAGE_TOO_LARGE; with the field */
export function parseProduceRequest(body: unknown, limits: MessageLimits): ProduceRequest {
  const fields = new RequestFields(body, SINGLE)
  const topic = fields.topic()
  const producerId = toProducerId(fields.value('producer_id'))
  const { field: topicField } = fields.pick(TOPIC_SPELLINGS)
  const clockOffsetMs = parseClockOffset(fields.value('clock_offset_ms'))
  const acks = fields.optionalChoice('acks', DURABILITIES)
  const list = fields.value('messages')
  const single = list === undefined
  const messages = single ? [parseMessage(fields, topic, limits, '')] : parseList(fields, list, topic, limits)
  return { producerId, topic, topicField, messages, clockOffsetMs, acks, single }
}

function parseList(
  fields: RequestFields,
  list: unknown,
  topic: string,
  limits: MessageLimits,
): readonly MessageInput[] {
  for (const field of MESSAGE_FIELDS)
    if (fields.value(field) !== undefined)
      throw new BrokerError('INVALID_REQUEST', `${field} and messages exclude each other`, { field })
  if (!Array.isArray(list) || list.length === 0 || list.length > MESSAGES_PER_CALL_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `messages must be a list of 1 to ${MESSAGES_PER_CALL_MAX} messages`,
      {
        field: 'messages',
      },
    )
  return list.map((entry: unknown, i) => {
    if (typeof entry === 'string') return parseText(entry, i, limits)
    const path = `messages[${i}]`
    return at(path, () => parseMessage(new RequestFields(entry, IN_LIST), topic, limits, `${path}.`))
  })
}

/** Parses an entry of the list that is nothing but a text. */
function parseText(value: string, index: number, { messageBytesMax }: MessageLimits): MessageInput {
  const message = {
    value,
    key: undefined,
    headers: undefined,
    timestamp: undefined,
    partition: undefined,
    messageId: undefined,
    dedupKey: undefined,
  }
  // A character takes at most three bytes, so most texts need not be measured.
  if (value.length * 3 <= messageBytesMax) return message
  const refusal = refusalOf(message, messageBytesMax, `messages[${index}].`)
  if (refusal !== undefined) throw refusal
  return message
}

function parseClockOffset(value: unknown): number | undefined {
  if (value === undefined) return undefined
  if (typeof value !== 'number' || !(Math.abs(value) <= CLOCK_OFFSET_MS_MAX))
    throw new BrokerError(
      'INVALID_REQUEST',
      `clock_offset_ms must be a number from ${-CLOCK_OFFSET_MS_MAX} to ${CLOCK_OFFSET_MS_MAX}, not ${shown(value)}`,
      { field: 'clock_offset_ms' },
    )
  return value
}

/** Puts the place in the list in front of an unknown field's name. */
function at<T>(path: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (!(error instanceof BrokerError) || error.field?.startsWith(path) === true) throw error
    const field = error.field === undefined ? path : `${path}.${error.field}`
    throw new BrokerError(error.code, `${path}: ${error.message}`, { field })
  }
}

function parseMessage(
  fields: RequestFields,
  topic: string,
  limits: MessageLimits,
  path: string,
): MessageInput {
  const value = textOrBytes(fields, 'message', path)
  if (value === undefined)
    throw new BrokerError('INVALID_REQUEST', `${path}message is missing`, { field: `${path}message` })
  const key = textOrBytes(fields, 'key', path)
  const headers = parseHeaders(fields.value('headers'), `${path}headers`)
  const timestamp = fields.value('timestamp')
  const message: MessageInput = {
    value,
    key,
    headers,
    timestamp: timestamp === undefined ? undefined : toTimestamp(timestamp, `${path}timestamp`),
    partition: parsePartitionField(fields.value('partition'), topic, `${path}partition`),
    messageId: parseMessageId(fields.value('message_id'), `${path}message_id`),
    dedupKey: parseMessageId(fields.value('dedup_key'), `${path}dedup_key`),
  }
  const refusal = refusalOf(message, limits.messageBytesMax, path)
  if (refusal !== undefined) throw refusal
  return message
}

/**
 * The refusal of the first message that is larger than the limit of its topic; `undefined` when there is none. The limit of
 * the cluster is held against messages when they are parsed.
 */
export function sizeRefusal(
  { messages, single }: ProduceRequest,
  messageBytesMax: number,
): BrokerError | undefined {
  for (const [i, message] of messages.entries()) {
    const refusal = refusalOf(message, messageBytesMax, single ? '' : `messages[${i}].`)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

function refusalOf(
  { value, key, headers }: MessageInput,
  bytesMax: number,
  path: string,
): BrokerError | undefined {
  const sizeBytes = sizeOf(value) + (key === undefined ? 0 : sizeOf(key)) + headersSize(headers)
  if (sizeBytes <= bytesMax) return undefined
  return new BrokerError(
    'MESSAGE_TOO_LARGE',
    `${path}message has ${sizeBytes} bytes with key and headers; the limit is ${bytesMax}`,
    { field: `${path}message` },
  )
}

/** A field that comes as text, or as base64 under a name of its own. */
export function textOrBytes(
  fields: RequestFields,
  name: string,
  path: string,
): string | Uint8Array | undefined {
  const text = fields.value(name)
  const base64 = fields.value(`${name}_base64`)
  if (text !== undefined && base64 !== undefined)
    throw new BrokerError('INVALID_REQUEST', `${path}${name} and ${path}${name}_base64 exclude each other`, {
      field: `${path}${name}_base64`,
    })
  if (text !== undefined) {
    if (typeof text !== 'string')
      throw new BrokerError('INVALID_REQUEST', `${path}${name} must be text, not ${shown(text)}`, {
        field: `${path}${name}`,
      })
    return text
  }
  if (base64 === undefined) return undefined
  if (typeof base64 !== 'string' || base64.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    throw new BrokerError('INVALID_REQUEST', `${path}${name}_base64 must be base64, not ${shown(base64)}`, {
      field: `${path}${name}_base64`,
    })
  return Buffer.from(base64, 'base64')
}

function parseMessageId(value: unknown, field: string): string | undefined {
  if (value === undefined) return undefined
  if (typeof value !== 'string' || value === '' || value.length > MESSAGE_ID_CHARACTERS_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `${field} must be a text of 1 to ${MESSAGE_ID_CHARACTERS_MAX} characters, not ${shown(value)}`,
      { field },
    )
  return value
}

function parseHeaders(value: unknown, field: string): Readonly<Record<string, string>> | undefined {
  if (value === undefined) return undefined
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new BrokerError('INVALID_REQUEST', `${field} must be an object of texts, not ${shown(value)}`, {
      field,
    })
  const entries = Object.entries(value).filter(([, text]) => text !== null)
  if (entries.length > HEADERS_MAX)
    throw new BrokerError('INVALID_REQUEST', `${field} has more than ${HEADERS_MAX} entries`, { field })
  for (const [name, text] of entries) {
    if (name.startsWith(OWN_HEADER_PREFIX))
      throw new BrokerError(
        'INVALID_REQUEST',
        `headers that begin with ${OWN_HEADER_PREFIX} are Sluice's own`,
        {
          field: `${field}.${name}`,
        },
      )
    if (typeof text !== 'string')
      throw new BrokerError('INVALID_REQUEST', `${field}.${name} must be text, not ${shown(text)}`, {
        field: `${field}.${name}`,
      })
  }
  return Object.fromEntries(entries)
}

/** A number, digits, or the partition's whole name. */
export function parsePartitionField(value: unknown, topic: string, field: string): number | undefined {
  if (value === undefined) return undefined
  if (typeof value === 'string') {
    const named = parsePartitionName(value)
    if (named?.topic === topic) return named.number
  }
  return toInteger(value, field, { min: 1, max: 1_000_000_000 })
}

function sizeOf(value: string | Uint8Array): number {
  return typeof value === 'string' ? Buffer.byteLength(value) : value.length
}

function headersSize(headers: Readonly<Record<string, string>> | undefined): number {
  if (headers === undefined) return 0
  let size = 0
  for (const name in headers) size += Buffer.byteLength(name) + Buffer.byteLength(headers[name]!)
  return size
}
