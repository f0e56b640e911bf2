import { BrokerError, toConsumerGroupName, type TopicName } from '@sluice/domain'
import { CONSUMER_CALL_FIELDS, type ConsumerCall, consumerCallOf, memberOf } from './consumer-call.js'
import { checkSettings, type NamedSettings, parseSettings, SETTINGS_FIELDS } from './consumer-settings.js'
import { parsePartitionField } from './produce-request.js'
import { RequestFields, TOPIC_SPELLINGS } from './request-fields.js'
import { toTimestamp } from './timestamp.js'

/** Where a new consumer begins. */
export type ConsumerStart =
  { readonly kind: 'earliest' } | { readonly kind: 'latest' } | { readonly kind: 'time'; readonly ms: number }

export interface RegisterConsumerRequest {
  readonly topic: TopicName
  readonly topicField: string
  readonly start: ConsumerStart
  /**
   * `auto`: delivery moves the position. `manual`: only POST /consumer/ack does. `each`: every message has one reader at
   * a time, until it is acknowledged.
   */
  readonly ack: 'auto' | 'manual' | 'each'
  readonly settings: NamedSettings
  /** The group that shares the consumer; absent: it is the caller's own. */
  readonly groupName: string | undefined
}

export interface AlterGroupRequest {
  readonly groupName: string
  /** Absent: every topic that the group reads. */
  readonly topic: TopicName | undefined
  readonly settings: NamedSettings
}

export interface ConsumeRequest extends ConsumerCall {
  /** Absent: the form with one message. */
  readonly messagesMax: number | undefined
  readonly waitMs: number
  /** The worker holds other messages, so it must not receive a last attempt. */
  readonly hasOthers?: true
  /** The worker will not be idle soon, so later messages overtake a last attempt. It implies `hasOthers`. */
  readonly defersLast?: true
  /** Name of the reader, in a group whose partitions have one reader at a time. */
  readonly member: string | undefined
}

export interface StreamRequest extends ConsumerCall {
  /** Messages that the client may have unsettled; absent: the read manager says how many. */
  readonly messagesMax: number | undefined
  /** As in `ConsumeRequest`. */
  readonly member: string | undefined
}

export interface LeaveRequest extends ConsumerCall {
  readonly member: string
}

export interface AckRequest extends ConsumerCall {
  readonly partition: number
  /** Of the message that is done with; everything before it is, too. */
  readonly offset: number
}

export interface SeekRequest extends ConsumerCall {
  /** Absent: every partition. */
  readonly partition: number | undefined
  readonly target: ConsumerStart | { readonly kind: 'offset'; readonly offset: number }
}

export const CONSUMED_MESSAGES_MAX = 10_000
export const WAIT_MS_MAX = 30_000
/** How many messages the client of one stream may have unsettled. */
export const UNSETTLED_MESSAGES = { min: 1, max: 1000, fallback: 10 } as const

const REGISTER_FIELDS: ReadonlySet<string> = new Set([
  'topic_name',
  'topic',
  'start',
  'ack',
  'group',
  ...SETTINGS_FIELDS,
])
const ALTER_GROUP_FIELDS: ReadonlySet<string> = new Set([...TOPIC_SPELLINGS, ...SETTINGS_FIELDS])
const CALL_FIELDS: ReadonlySet<string> = new Set(CONSUMER_CALL_FIELDS)
const CONSUME_FIELDS: ReadonlySet<string> = new Set([
  ...CONSUMER_CALL_FIELDS,
  'max_messages',
  'wait_ms',
  'has_others',
  'defer_last_attempts',
  'member',
])
const STREAM_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_CALL_FIELDS, 'max_messages', 'member'])
const LEAVE_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_CALL_FIELDS, 'member'])
const POSITION_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_CALL_FIELDS, 'partition', 'offset'])
const SEEK_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_CALL_FIELDS, 'partition', 'offset', 'to'])
const OFFSET_BOUNDS = { min: 0, max: Number.MAX_SAFE_INTEGER }

export function parseRegisterConsumer(body: unknown): RegisterConsumerRequest {
  const fields = new RequestFields(body, REGISTER_FIELDS)
  const topic = fields.topic()
  const ack = fields.choice('ack', ['auto', 'manual', 'each'], 'auto')
  const settings = parseSettings(fields)
  if (ack !== 'each') checkSettings(settings, { topic })
  return {
    topic,
    topicField: fields.pick(['topic_name', 'topic']).field,
    start: toStart(fields.value('start') ?? 'earliest', 'start'),
    ack,
    settings,
    groupName: fields.value('group') === undefined ? undefined : toConsumerGroupName(fields.value('group')),
  }
}

export function parseAlterGroup(group: unknown, body: unknown): AlterGroupRequest {
  const fields = new RequestFields(body, ALTER_GROUP_FIELDS)
  if (SETTINGS_FIELDS.every((field) => fields.value(field) === undefined))
    throw new BrokerError(
      'INVALID_REQUEST',
      `The request changes nothing. Name one of ${SETTINGS_FIELDS.join(', ')}.`,
    )
  return {
    groupName: toConsumerGroupName(group),
    topic: fields.pick(TOPIC_SPELLINGS).value === undefined ? undefined : fields.topic(),
    settings: parseSettings(fields),
  }
}

/** The fields of GET /size and GET /consumer/lag. */
export function parseConsumerCall(input: unknown): ConsumerCall {
  return consumerCallOf(new RequestFields(input, CALL_FIELDS))
}

export function parseConsumeRequest(input: unknown): ConsumeRequest {
  const fields = new RequestFields(input, CONSUME_FIELDS)
  const { consumerId, topic, topicField } = consumerCallOf(fields)
  return {
    consumerId,
    topic,
    topicField,
    messagesMax: fields.integer('max_messages', { min: 1, max: CONSUMED_MESSAGES_MAX }),
    waitMs: fields.integer('wait_ms', { min: 0, max: WAIT_MS_MAX }) ?? 0,
    ...(fields.boolean('has_others') ? { hasOthers: true } : {}),
    ...(fields.boolean('defer_last_attempts') ? { hasOthers: true, defersLast: true } : {}),
    member: memberOf(fields),
  }
}

export function parseStreamRequest(input: unknown): StreamRequest {
  const fields = new RequestFields(input, STREAM_FIELDS)
  return {
    ...consumerCallOf(fields),
    messagesMax: fields.integer('max_messages', UNSETTLED_MESSAGES),
    member: memberOf(fields),
  }
}

export function parseLeave(body: unknown): LeaveRequest {
  const fields = new RequestFields(body, LEAVE_FIELDS)
  const member = memberOf(fields)
  if (member === undefined) throw missing('member')
  return { ...consumerCallOf(fields), member }
}

export function parseAck(body: unknown): AckRequest {
  const fields = new RequestFields(body, POSITION_FIELDS)
  const call = consumerCallOf(fields)
  const partition = parsePartitionField(fields.value('partition'), call.topic, 'partition')
  const offset = fields.integer('offset', OFFSET_BOUNDS)
  if (partition === undefined) throw missing('partition')
  if (offset === undefined) throw missing('offset')
  return { ...call, partition, offset }
}

export function parseSeek(body: unknown): SeekRequest {
  const fields = new RequestFields(body, SEEK_FIELDS)
  const call = consumerCallOf(fields)
  const partition = parsePartitionField(fields.value('partition'), call.topic, 'partition')
  const offset = fields.integer('offset', OFFSET_BOUNDS)
  const to = fields.value('to')
  if (offset === undefined) {
    if (to === undefined) throw missing('offset')
    return { ...call, partition, target: toStart(to, 'to') }
  }
  if (to !== undefined)
    throw new BrokerError('INVALID_REQUEST', 'offset and to exclude each other', { field: 'to' })
  if (partition === undefined) throw missing('partition')
  return { ...call, partition, target: { kind: 'offset', offset } }
}

function toStart(value: unknown, field: string): ConsumerStart {
  if (value === 'earliest' || value === 'latest') return { kind: value }
  try {
    return { kind: 'time', ms: toTimestamp(value, field) }
  } catch (cause) {
    throw new BrokerError('INVALID_REQUEST', `${field} must be earliest, latest or a time`, { field, cause })
  }
}

function missing(field: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} is missing`, { field })
}
