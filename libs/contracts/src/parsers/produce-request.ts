import {
  BrokerError,
  DEDUP_UNTILS,
  DURABILITIES,
  type Durability,
  type Expiry,
  type JobOptions,
  OWN_HEADER_PREFIX,
  type ProducerId,
  type TopicName,
  toProducerId,
  UNNAMED_GROUP,
  PRIORITY_HEADER,
} from '@sluice/domain'
import { object, optional, required } from '../definition/fields.js'
import {
  BASE64,
  BOOLEAN,
  choice,
  integer,
  matching,
  NAME,
  nonEmptyString,
  OFFSET,
  STRING,
  toPartitionNumber,
} from '../definition/value-types.js'
import { invalidField, RequestFields, shown, shownName } from '../request-fields.js'
import { toTimestamp } from '../timestamp.js'
import { type DelayInput, parseDelay, SCHEDULE_ID } from './delay.js'
import { parseExpiry } from './expiry.js'
import { headerTicketsOf } from './header-tickets.js'
import { JOB_OPTION_NAMES, parseJobOptions } from './job-options.js'

/** A message as the client sent it, before it is encoded as a record. */
export interface MessageInput {
  /** Null for a tombstone. */
  readonly value: string | Uint8Array | null
  readonly key: string | Uint8Array | undefined
  readonly headers: Readonly<Record<string, string>> | undefined
  /** In milliseconds since the epoch. */
  readonly timestamp: number | undefined
  readonly partition: number | undefined
  /** A retry with the same id is not stored again. */
  readonly messageId: string | undefined
  /** The topic stores only one message with this dedup key within its deduplication window, whichever producer sends it. */
  readonly dedupKey: string | undefined
  /** Set if the dedup key lasts until this group has finished the message, instead of for the window. */
  readonly dedupGroup?: string | undefined
  /** Set with `dedupGroup` if the dedup key lasts until the job is removed. */
  readonly isKeyKept?: true | undefined
  /** Identifies this publish of the dedup key in a job id. */
  readonly ticket?: string | undefined
  /** Set if the message waits in the topic's schedule log until it is due. */
  readonly delay: DelayInput | undefined
  readonly expiry?: Expiry | undefined
  readonly options?: JobOptions | undefined
}

export interface ProduceRequest {
  /** Absent in a publish without a registration. */
  readonly producerId: ProducerId | undefined
  readonly topic: TopicName
  /** The client's spelling, such as `topic_name` or `topic`, which errors repeat. */
  readonly topicField: string
  readonly messages: readonly MessageInput[]
  /** The correction that the producer reported for its timestamps. */
  readonly clockOffsetMs: number | undefined
  /** If absent, the topic's setting applies. */
  readonly acks: Durability | undefined
  /** The idempotency key of the producer's previous request, which must be stored before this one. */
  readonly after: string | undefined
  /** After this long, the response lists the messages that are not stored yet as pending. */
  readonly partialAfterMs?: number | undefined
  /** The client never uses the request's idempotency key for other messages. */
  readonly hasUniqueKey?: true | undefined
  /** The position of these messages in an ordered source. Without a token, their content identifies them. */
  readonly source:
    | { readonly id: string; readonly position: number; readonly token: string | undefined }
    | undefined
  /** The request has `message` instead of `messages`, so the response has one offset instead of a list. */
  readonly single: boolean
  /** With a source, the ticket that an outbox has given to each message without a dedup key. */
  readonly tickets?: readonly (string | undefined)[]
}

export const MESSAGES_PER_REQUEST_MAX = 10_000
export const HEADERS_MAX = 100
export const CLOCK_OFFSET_MS_MAX = 86_400_000
export const MESSAGE_ID = nonEmptyString(200)
export const AFTER = matching(/^[0-9a-f]{32}$/, 'an idempotency key of 32 lowercase hex digits')
export const PARTIAL_AFTER_MS = integer({ min: 0, max: 10_000 })
export const TICKET = matching(/^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/, 'a UUID in lowercase')
export const SOURCE = object({
  id: required(NAME, 'The name of the source.'),
  position: required(OFFSET, 'A number that is higher for each new request of the source.'),
  token: optional(
    NAME,
    'A random value that is the same only in retries of this request. By default, the content of the messages is compared.',
  ),
})
export const DEDUP_UNTIL = choice(DEDUP_UNTILS)
export const ACKS = choice(DURABILITIES)

const MESSAGE_FIELDS = [
  'message',
  'message_base64',
  'tombstone',
  'key',
  'key_base64',
  'headers',
  'timestamp',
  'partition',
  'message_id',
  'dedup_key',
  'dedup_until',
  'dedup_group',
  'ticket',
  'delay_ms',
  'deliver_at',
  'schedule_id',
  'expires_in_ms',
  'expires_at',
  ...JOB_OPTION_NAMES,
] as const
const IN_LIST: ReadonlySet<string> = new Set(MESSAGE_FIELDS)
const MESSAGE_OPTIONS: ReadonlySet<string> = new Set(MESSAGE_FIELDS.filter((field) => field !== 'message'))
const CANCELLATION: ReadonlySet<string> = new Set(['cancel_schedule_id'])
const SINGLE: ReadonlySet<string> = new Set([
  'producer_id',
  'clock_offset_ms',
  'acks',
  'after',
  'partial_after_ms',
  'unique_key',
  'source',
  'topic_name',
  'topic',
  'messages',
  ...MESSAGE_FIELDS,
])
/** The fields that belong to a registered producer, with what to use without one. */
const PRODUCER_FIELDS: Readonly<Record<string, string>> = {
  producer_id: 'Omit it',
  message_id: 'Use dedup_key',
  after: 'Wait for the previous response',
}
const UNREGISTERED: ReadonlySet<string> = new Set(
  [...SINGLE].filter((field) => !(field in PRODUCER_FIELDS) && !field.startsWith('topic')),
)

/** @throws BrokerError INVALID_REQUEST */
export function parseProduceRequest(body: unknown): ProduceRequest {
  const fields = new RequestFields(body, SINGLE)
  const topic = fields.topic()
  const givenId = fields.value('producer_id')
  if (givenId === undefined)
    throw invalidField('producer_id', 'is missing: get one for the topic with POST /producer/register')
  return parseFields(fields, toProducerId(givenId), topic, fields.topicField)
}

/** Parses a request that has no producer, and names its topic in the path. @throws BrokerError INVALID_REQUEST */
export function parsePublishRequest(topic: unknown, body: unknown): ProduceRequest {
  for (const field in PRODUCER_FIELDS)
    if (typeof body === 'object' && body !== null && field in body) throw needsProducer(field, '')
  const request = parseFields(
    new RequestFields(body, UNREGISTERED),
    undefined,
    NAME.parse(topic, 'topic'),
    'topic',
  )
  const index = request.messages.findIndex(({ messageId }) => messageId !== undefined)
  if (index >= 0) throw needsProducer('message_id', `messages[${index}].`)
  return request
}

function needsProducer(field: string, path: string): BrokerError {
  return invalidField(
    `${path}${field}`,
    `belongs to a registered producer. ${PRODUCER_FIELDS[field]!}, or publish with POST /producer/produce.`,
  )
}

function parseFields(
  fields: RequestFields,
  producerId: ProducerId | undefined,
  topic: TopicName,
  topicField: string,
): ProduceRequest {
  const clockOffsetMs = parseClockOffset(fields.value('clock_offset_ms'))
  const durability = fields.value('acks')
  const acks = durability === undefined ? undefined : ACKS.parse(durability, 'acks')
  const previous = fields.value('after')
  const after = previous === undefined ? undefined : AFTER.parse(previous, 'after')
  const list = fields.value('messages')
  const single = list === undefined
  const messages = single ? [parseMessage(fields, topic, '')] : parseList(fields, list, topic)
  const source = parseSource(fields.value('source'), messages)
  const hasUniqueKey = parseUniqueKey(fields.value('unique_key'), source)
  const request = {
    producerId,
    topic,
    topicField,
    messages,
    clockOffsetMs,
    acks,
    after,
    hasUniqueKey,
    source,
    single,
  }
  const partial = fields.value('partial_after_ms')
  if (partial === undefined)
    return source === undefined || single
      ? request
      : {
          ...request,
          tickets: headerTicketsOf(list as unknown[]),
        }
  if (single || source !== undefined)
    throw invalidField('partial_after_ms', 'needs messages, and cannot be combined with source')
  return { ...request, partialAfterMs: PARTIAL_AFTER_MS.parse(partial, 'partial_after_ms') }
}

function parseUniqueKey(value: unknown, source: ProduceRequest['source']): true | undefined {
  if (value === undefined || !BOOLEAN.parse(value, 'unique_key')) return undefined
  if (source !== undefined)
    throw invalidField('unique_key', 'cannot be combined with source; use source.token')
  return true
}

function parseSource(value: unknown, messages: readonly MessageInput[]): ProduceRequest['source'] {
  if (value === undefined) {
    if (messages.some(({ ticket }) => ticket !== undefined)) throw invalidField('ticket', 'needs source')
    return undefined
  }
  if (messages.some(({ messageId }) => messageId !== undefined))
    throw invalidField(
      'source',
      'cannot be combined with message_id, because it deduplicates the whole request',
    )
  return at('source', () => SOURCE.parse(value, 'source'))
}

function parseList(fields: RequestFields, list: unknown, topic: string): readonly MessageInput[] {
  if (fields.hasAny(IN_LIST))
    for (const field of MESSAGE_FIELDS)
      if (fields.value(field) !== undefined)
        throw invalidField(field, 'cannot be combined with messages; set it on each message in the array')
  if (!Array.isArray(list) || list.length === 0 || list.length > MESSAGES_PER_REQUEST_MAX)
    throw invalidField('messages', `must be an array of 1 to ${MESSAGES_PER_REQUEST_MAX} messages`)
  return list.map((entry: unknown, i) => {
    if (isValue(entry)) return parseValue(entry)
    const path = `messages[${i}]`
    if (typeof entry === 'object' && entry !== null && 'cancel_schedule_id' in entry)
      return at(path, () => {
        const field = 'cancel_schedule_id'
        const scheduleId = SCHEDULE_ID.parse(new RequestFields(entry, CANCELLATION).value(field), field)
        if (fields.value('source') === undefined)
          throw invalidField(
            field,
            'needs source. Otherwise, use DELETE /topics/{topic}/scheduled/{schedule_id}.',
          )
        return { ...parseValue(''), delay: { cancels: true, scheduleId } }
      })
    return at(path, () => parseMessage(new RequestFields(entry, IN_LIST), topic, `${path}.`))
  })
}

function isValue(field: unknown): field is string | Uint8Array {
  return typeof field === 'string' || field instanceof Uint8Array
}

function parseValue(value: string | Uint8Array): MessageInput {
  return {
    value,
    key: undefined,
    headers: undefined,
    timestamp: undefined,
    partition: undefined,
    messageId: undefined,
    dedupKey: undefined,
    dedupGroup: undefined,
    isKeyKept: undefined,
    ticket: undefined,
    delay: undefined,
    expiry: undefined,
    options: undefined,
  }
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

/** Prefixes the field name in a parser's error with `path`, such as `messages[3]`, unless it has that prefix. */
function at<T>(path: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (!(error instanceof BrokerError) || error.field?.startsWith(path) === true) throw error
    const field = error.field === undefined ? path : `${path}.${error.field}`
    throw new BrokerError(error.code, `${path}: ${error.message}`, { field })
  }
}

/** @param path precedes the field names in errors, such as `messages[3].` */
export function parseMessage(fields: RequestFields, topic: string, path: string): MessageInput {
  const plain = fields.value('message')
  if (isValue(plain) && !fields.hasAny(MESSAGE_OPTIONS)) return parseValue(plain)
  const value = valueOf(fields, path)
  const key = textOrBytes(fields, 'key', path)
  const headers = parseHeaders(fields.value('headers'), `${path}headers`)
  const timestamp = fields.value('timestamp')
  const partition = fields.value('partition')
  return {
    value,
    key,
    headers,
    timestamp: timestamp === undefined ? undefined : toTimestamp(timestamp, `${path}timestamp`),
    partition: partition === undefined ? undefined : toPartitionNumber(partition, topic, `${path}partition`),
    messageId: parseMessageId(fields.value('message_id'), `${path}message_id`),
    dedupKey: parseMessageId(fields.value('dedup_key'), `${path}dedup_key`),
    dedupGroup: parseDedupGroup(fields, path),
    isKeyKept: fields.value('dedup_until') === 'removed' || undefined,
    ticket: parseTicket(fields, path),
    delay: parseDelay(fields, path),
    expiry: parseExpiry(fields, path),
    options: fields.hasAny(JOB_OPTION_NAMES) ? parseJobOptions(fields, path) : undefined,
  }
}

function parseDedupGroup(fields: RequestFields, path: string): string | undefined {
  const until = fields.value('dedup_until')
  const group = fields.value('dedup_group')
  if (until !== undefined && fields.value('dedup_key') === undefined)
    throw invalidField(`${path}dedup_until`, 'needs dedup_key')
  if (until !== undefined && DEDUP_UNTIL.parse(until, `${path}dedup_until`) !== 'window')
    return group === undefined ? UNNAMED_GROUP : NAME.parse(group, `${path}dedup_group`)
  if (group !== undefined)
    throw invalidField(`${path}dedup_group`, 'needs dedup_until "finished" or "removed"')
  return undefined
}

function parseTicket(fields: RequestFields, path: string): string | undefined {
  const ticket = fields.value('ticket')
  if (ticket === undefined) return undefined
  if (fields.value('dedup_key') === undefined) throw invalidField(`${path}ticket`, 'needs dedup_key')
  return TICKET.parse(ticket, `${path}ticket`)
}

function valueOf(fields: RequestFields, path: string): MessageInput['value'] {
  const value = textOrBytes(fields, 'message', path)
  const tombstone = fields.value('tombstone')
  if (tombstone !== undefined && BOOLEAN.parse(tombstone, `${path}tombstone`)) {
    if (value === undefined || value.length === 0) return null
    throw invalidField(`${path}tombstone`, 'cannot be combined with a message that is not empty')
  }
  if (value === undefined) throw invalidField(`${path}message`, 'is missing')
  return value
}

/** Returns the error for the first message that exceeds the size limit, if any. */
export function sizeRejection(
  { messages, single }: Pick<ProduceRequest, 'messages' | 'single'>,
  messageBytesMax: number,
): BrokerError | undefined {
  for (let i = 0; i < messages.length; i++) {
    const { value, key, headers } = messages[i]!
    // A UTF-16 code unit takes at most three bytes in UTF-8, so most strings need not be measured.
    if (headers === undefined && ((value?.length ?? 0) + (key?.length ?? 0)) * 3 <= messageBytesMax) continue
    const sizeBytes = sizeOf(value ?? '') + sizeOf(key ?? '') + headersSize(headers)
    if (sizeBytes <= messageBytesMax) continue
    const field = single ? 'message' : `messages[${i}].message`
    return new BrokerError(
      'MESSAGE_TOO_LARGE',
      `${field} is ${sizeBytes} bytes including its key and headers; the limit is ${messageBytesMax}. Raise the topic's message_bytes_max (library: messageBytesMax, CLI: --message-bytes-max).`,
      { field },
    )
  }
  return undefined
}

/** Reads a field that is sent either as a string or, under `<name>_base64`, as bytes. */
function textOrBytes(fields: RequestFields, name: string, path: string): string | Uint8Array | undefined {
  const text = fields.value(name)
  const base64 = fields.value(`${name}_base64`)
  if (base64 === undefined)
    return text === undefined || isValue(text) ? text : STRING.parse(text, `${path}${name}`)
  if (text !== undefined)
    throw invalidField(`${path}${name}_base64`, `cannot be combined with ${path}${name}`)
  return BASE64.parse(base64, `${path}${name}_base64`)
}

function parseMessageId(value: unknown, field: string): string | undefined {
  return value === undefined ? undefined : MESSAGE_ID.parse(value, field)
}

function parseHeaders(value: unknown, field: string): Readonly<Record<string, string>> | undefined {
  if (value === undefined) return undefined
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new BrokerError(
      'INVALID_REQUEST',
      `${field} must be an object with string values, not ${shown(value)}`,
      {
        field,
      },
    )
  const given = value as Readonly<Record<string, unknown>>
  const all = Object.keys(given)
  const names = all.filter((name) => given[name] !== null)
  if (names.length > HEADERS_MAX)
    throw new BrokerError('INVALID_REQUEST', `${field} has more than ${HEADERS_MAX} entries`, { field })
  for (const name of names) {
    const text = given[name]
    if (name.startsWith(OWN_HEADER_PREFIX))
      throw new BrokerError(
        'INVALID_REQUEST',
        `header names that begin with ${OWN_HEADER_PREFIX} are reserved for Sluice; rename ${shown(name)}`,
        {
          field: `${field}.${shownName(name)}`,
        },
      )
    if (typeof text !== 'string')
      throw new BrokerError(
        'INVALID_REQUEST',
        `${field}.${shownName(name)} must be a string, not ${shown(text)}`,
        {
          field: `${field}.${shownName(name)}`,
        },
      )
  }
  if (names.length === all.length) return given as Readonly<Record<string, string>>
  const priority = all.find((name) => name.startsWith(`${PRIORITY_HEADER}.`))
  if (priority !== undefined)
    throw invalidField(`${field}.${shownName(priority)}`, 'is not a valid header (use the field priority)')
  // Without a prototype, V8 does not create a hidden class for every new name.
  const headers = Object.create(null) as Record<string, string>
  for (const name of names) headers[name] = given[name] as string
  return headers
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
