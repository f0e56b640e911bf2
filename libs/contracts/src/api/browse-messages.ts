import { TextMatcher, type TopicName } from '@sluice/domain'
import { optional, type ValuesOf, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, PartitionName, Strict } from '../definition/response.js'
import {
  BASE64,
  converted,
  integer,
  matching,
  nonEmptyString,
  OFFSET,
  PARTITION,
  STRING,
  TIME,
} from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import { deliveredMessage } from './shared/message.js'
import { TopicLineage, topicParams } from './shared/topic.js'

export type BrowsePlace =
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly ms: number }
  | { readonly kind: 'before'; readonly offset: number }
  | { readonly kind: 'newest' }

export interface BrowseRequest {
  readonly topic: TopicName
  readonly place: BrowsePlace
  /**
   * The partitions to read by number, each with its own place. All places have the same kind as `place`. If absent,
   * all partitions are read from `place`.
   */
  readonly places: ReadonlyMap<number, BrowsePlace> | undefined
  /** Only messages with this key are returned. */
  readonly key: Uint8Array | undefined
  /** Only messages whose value contains this text are returned. */
  readonly contains: TextMatcher | undefined
  readonly messagesMax: number
}

const PARTITION_OFFSETS = converted(
  matching(
    /^[1-9][0-9]{0,8}:[0-9]{1,15}(,[1-9][0-9]{0,8}:[0-9]{1,15}){0,999}$/,
    'up to 1000 pairs of a partition number and an offset, such as 1:40,2:17',
  ),
  (text) => text.split(',').map((pair) => pair.split(':').map(Number) as [partition: number, offset: number]),
)

const query = {
  partition: optional(PARTITION, 'The partition to read. By default all partitions are read.'),
  offset: optional(OFFSET, 'Returns the messages from this offset onwards. Needs `partition`.'),
  before: optional(OFFSET, 'Returns the newest messages before this offset. Needs `partition`.'),
  offsets: optional(
    PARTITION_OFFSETS,
    'Like `offset`, for several partitions: pairs of a partition number and an offset, such as `1:40,2:17`. Only these partitions are read.',
  ),
  before_offsets: optional(
    PARTITION_OFFSETS,
    'Like `before`, for several partitions, in the format of `offsets`.',
  ),
  time: optional(TIME, 'Returns the messages from this time onwards.'),
  key: optional(STRING, 'Returns only messages with this key. A key search stops after five seconds.'),
  key_base64: optional(BASE64, 'A binary message key, instead of `key`.'),
  contains: optional(
    nonEmptyString(1000),
    'Returns only messages whose value contains this string, with or without JSON escapes. The search is case-sensitive, and stops after five seconds.',
  ),
  max_messages: withDefault(integer({ min: 1, max: 1000 }), 100, 'Maximum number of messages to return.'),
}

export const browseMessages = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/messages',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'Browse messages',
  description:
    'Returns messages of a topic in timestamp order without moving any consumer. Give at most one of `offset`, `before`, `offsets`, `before_offsets` and `time`. Without any of them, the newest messages are returned.',
  request: validated(
    { params: topicParams, query, input: (parts) => parts.query ?? {} },
    (values): BrowseRequest => ({
      topic: values.topic,
      ...placesOf(values, values.topic),
      key: keyOf(values),
      contains: values.contains === undefined ? undefined : new TextMatcher(values.contains),
      messagesMax: values.max_messages,
    }),
  ),
  response: BareSuccess({
    messages: List(Strict(deliveredMessage), 'The messages that were found.'),
    partitions: List(
      Strict({
        partition: PartitionName,
        start: Count('Offset of the oldest retained message.'),
        from: Count('The first offset that was scanned. Pass it as `before` to get older messages.'),
        to: Count(
          'The offset after the last one that was scanned. Pass it as `offset` to get newer messages.',
        ),
        end: Count('The offset that the next published message will have.'),
      }),
      'The range that was scanned in each partition.',
    ),
    topic_lineage: TopicLineage,
  }),
  example: { params: { topic: 'orders' }, query: { key: 'customer-7' } },
  errors: ['TOPIC_NOT_FOUND', 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
})

function placesOf(values: ValuesOf<typeof query>, topic: TopicName): Pick<BrowseRequest, 'place' | 'places'> {
  const field = values.offsets === undefined ? 'before_offsets' : 'offsets'
  const pairs = values[field]
  if (pairs === undefined) {
    const number = values.partition?.numberIn(topic)
    const place = placeOf(values)
    return { place, places: number === undefined ? undefined : new Map([[number, place]]) }
  }
  const other = (['partition', 'offset', 'before', 'time', 'before_offsets'] as const).find(
    (name) => name !== field && values[name] !== undefined,
  )
  if (other !== undefined) throw invalidField(other, `cannot be combined with ${field}`)
  const kind = field === 'offsets' ? 'offset' : 'before'
  const places = new Map<number, BrowsePlace>(pairs.map(([number, offset]) => [number, { kind, offset }]))
  if (places.size < pairs.length) throw invalidField(field, 'must not name a partition twice')
  return { place: places.get(pairs[0]![0])!, places }
}

function placeOf(values: ValuesOf<typeof query>): BrowsePlace {
  const { partition, offset, before, time } = values
  const [first, second] = (['offset', 'before', 'time'] as const).filter((name) => values[name] !== undefined)
  if (first === undefined) return { kind: 'newest' }
  if (second !== undefined) throw invalidField(second, `cannot be combined with ${first}`)
  if (time !== undefined) return { kind: 'time', ms: time }
  if (partition === undefined)
    throw invalidField('partition', `is missing, but ${first} needs it because offsets are per partition`)
  return offset === undefined ? { kind: 'before', offset: before! } : { kind: 'offset', offset }
}

function keyOf({ key, key_base64 }: ValuesOf<typeof query>): Uint8Array | undefined {
  if (key === undefined) return key_base64
  if (key_base64 !== undefined) throw invalidField('key_base64', 'cannot be combined with key')
  return Buffer.from(key)
}
