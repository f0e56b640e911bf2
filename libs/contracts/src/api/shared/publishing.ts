import { DURABILITIES, OWN_HEADER_PREFIX } from '@sluice/domain'
import Type from 'typebox'
import { type Field, type Fields, objectSchema, optional, required } from '../../definition/fields.js'
import { Count, List, Marker, Strict, Success, Text } from '../../definition/response.js'
import { BASE64, BOOLEAN, list, NAME, PARTITION, STRING, TIME } from '../../definition/value-types.js'
import { DELAY, DELIVER_AT, SCHEDULE_ID } from '../../parsers/delay.js'
import { EXPIRES_IN } from '../../parsers/expiry.js'
import { jobOptionFields } from '../../parsers/job-options.js'
import {
  ACKS,
  AFTER,
  CLOCK_OFFSET_MS_MAX,
  DEDUP_UNTIL,
  HEADERS_MAX,
  MESSAGE_ID,
  MESSAGES_PER_REQUEST_MAX,
  PARTIAL_AFTER_MS,
  SOURCE,
  TICKET,
} from '../../parsers/produce-request.js'
import { messagePosition } from './message.js'
import { scheduledMessage } from './scheduled.js'
import { Warnings } from './warnings.js'

export const messageFields = {
  message: optional(STRING, 'The message value, as a string.'),
  message_base64: optional(BASE64, 'A binary message value, instead of `message`.'),
  tombstone: optional(
    BOOLEAN,
    'Publishes a null value, which Kafka consumers treat as the deletion of the key. `message` must be absent or empty.',
  ),
  key: optional(
    STRING,
    'The message key. Messages with the same key go to the same partition and keep their order.',
  ),
  key_base64: optional(BASE64, 'A binary message key, instead of `key`.'),
  headers: optional(
    {
      schema: {
        type: 'object',
        maxProperties: HEADERS_MAX,
        patternProperties: { '^.*$': { anyOf: [{ type: 'string' }, { type: 'null' }] } },
      },
      parse: unparsed,
    },
    `Up to ${HEADERS_MAX} headers with string values. Names that begin with \`${OWN_HEADER_PREFIX}\` are reserved.`,
  ),
  timestamp: optional(TIME, 'Timestamp of the message. The default is the current time.'),
  partition: optional(
    PARTITION,
    'The partition to publish to. By default it is chosen by message key, or round-robin.',
  ),
  message_id: optional(
    MESSAGE_ID,
    'An id for idempotent publishing. If the same producer sends the id again within the deduplication window, the message is not stored again.',
  ),
  dedup_key: optional(
    MESSAGE_ID,
    'A deduplication key. The topic stores one message with this dedup key within its `dedup_window_ms`, whichever producer sends it.',
  ),
  dedup_until: optional(
    DEDUP_UNTIL,
    'How long `dedup_key` rejects duplicates once the message is in the topic. `window` (default): for `dedup_window_ms`. `finished`: until `dedup_group` has finished the message, or its job is waiting past its deadline. `removed`: until its job is cancelled, discarded or `unknown`.',
  ),
  dedup_group: optional(
    NAME,
    'The consumer group for `dedup_until: finished` or `removed`. The default is `workers` if the topic has that group, and otherwise all of its groups. In a topic with worker groups, it must exist or be `workers`, unless the request has a `source`.',
  ),
  ticket: optional(
    TICKET,
    'With `source` and `dedup_key`: a new UUID. The job id `ticket:<ticket>:<dedup key>` then refers to this message, or to its original if it is a duplicate.',
  ),
  ...jobOptionFields,
  delay_ms: optional(
    DELAY,
    'Appends the message to the topic after this many milliseconds, at most 366 days.',
  ),
  deliver_at: optional(
    DELIVER_AT,
    'Appends the message to the topic at this time, instead of `delay_ms`. A time in the past means now.',
  ),
  schedule_id: optional(
    SCHEDULE_ID,
    "With a delay: the delayed message's name, by which it is cancelled. The message replaces a waiting one with the same name.",
  ),
  expires_in_ms: optional(
    EXPIRES_IN,
    'The job does not start later than this many milliseconds after it is published, or after its delay. A group with `ack: each` dead-letters it instead. At most 366 days.',
  ),
  expires_at: optional(DELIVER_AT, 'The time from which the job does not start, instead of `expires_in_ms`.'),
}

const cancellation = {
  cancel_schedule_id: required(
    SCHEDULE_ID,
    'Cancels the waiting delayed message with this name (`schedule_id`), if there is one.',
  ),
}

/** The fields of a request that apply to all of its messages. */
export const requestFields = {
  acks: optional(
    ACKS,
    "When the response is sent. `quorum`: once a majority of the replicas has the messages on disk. `leader`: once the partition's leader has them on disk, so they are lost if the leader fails before it replicates them. The default is the topic's `acks`.",
  ),
  after: optional(
    AFTER,
    "For pipelining: the `Idempotency-Key` of this producer's previous batch, which may still be in flight. This request is stored only after that one, and otherwise fails with `OUT_OF_ORDER`.",
  ),
  partial_after_ms: optional(
    PARTIAL_AFTER_MS,
    'With `messages`: waits only this many milliseconds for the partitions, and marks the messages that are not stored by then as `pending`. Retry the request with the same `Idempotency-Key` until none is pending.',
  ),
  unique_key: optional(
    BOOLEAN,
    'Declares that the `Idempotency-Key` is never used for other messages, so the cluster need not hash their content. If it is reused, they can be dropped as duplicates. Set it in all attempts of a request or in none, or a retry is stored again.',
  ),
  source: optional(
    SOURCE,
    'The position of this request in an ordered source. A partition stores the messages only if `position` is higher than that of all earlier requests of the source, so the last request can be resent at any time. Send one request at a time.',
  ),
  clock_offset_ms: optional(
    {
      schema: { type: 'number', minimum: -CLOCK_OFFSET_MS_MAX, maximum: CLOCK_OFFSET_MS_MAX },
      parse: unparsed,
    },
    "Milliseconds to add to the producer's clock to get the correct time. It is stored with the messages that have a `timestamp`.",
  ),
}

/** Returns the field that holds a batch of messages with these fields. */
export function batchField(fields: Fields): Field<unknown> {
  return optional(
    list(
      {
        schema: { anyOf: [STRING.schema, objectSchema(fields), objectSchema(cancellation)] },
        parse: unparsed,
      },
      MESSAGES_PER_REQUEST_MAX,
    ),
    'A batch, instead of a single message. Each item is a string, or an object with the fields from `message` to `schedule_id`. With `source`, an item can instead have only `cancel_schedule_id`, which cancels a delayed message in order with the other items.',
  )
}

const retried = Marker('With `dedup_key` and `duplicate`: the earlier request was an attempt of this one.')

const storedMessage = {
  ...messagePosition,
  duplicate: Marker('An earlier request already stored the message, at this partition and offset.'),
  retried,
}

const delayedMessage = {
  deliver_at: scheduledMessage.deliver_at,
  schedule_id: scheduledMessage.schedule_id,
  duplicate: Marker('An earlier request already stored the message.'),
  retried,
  job_id: Type.Optional(Text('The id of this job, or of the original of a duplicate. Absent with `source`.')),
}

/** A resent request cannot tell which messages its first attempt left out, so it could not compute their offsets. */
const sourcedMessage = {
  partition: messagePosition.partition,
  duplicate: Marker('An earlier request already stored the message, or its dedup key.'),
}

const pendingMessage = {
  partition: messagePosition.partition,
  pending: Type.Literal(true, {
    description: 'With `partial_after_ms`: the message may or may not be stored.',
  }),
}

const durability = Type.Enum(DURABILITIES, {
  description:
    "`quorum`: a majority of the replicas has every message on disk. `leader`: some messages may so far be only on their partition's leader.",
})

const warnings = Warnings(
  '`DEDUP_GROUP_NOT_FOUND`: a `dedup_group` does not exist, so its dedup keys stay taken.',
  'Warnings about messages that were accepted.',
)

export const PublishResponse = Type.Union([
  Success({ ...storedMessage, durability, warnings }, 'One message'),
  Success({ ...delayedMessage, durability, warnings }, 'One delayed message, or a duplicate of one'),
  Success({ ...sourcedMessage, durability, warnings }, 'One message with source and dedup_key'),
  Success(
    {
      count: Count('Number of messages in the request.'),
      durability,
      warnings,
      messages: List(
        Type.Union([
          Strict(storedMessage),
          Strict(delayedMessage),
          Strict(sourcedMessage),
          Strict(pendingMessage),
        ]),
        'The position of each message, or its due time if it is delayed, in request order. With `source`, a partition that receives a dedup key reports no offsets.',
      ),
    },
    'With messages',
  ),
])

export const PUBLISH_ERRORS = [
  'PARTITION_NOT_FOUND',
  'PARTITION_CLOSED',
  'MESSAGE_TOO_LARGE',
  'SOURCE_BEHIND',
  'SOURCE_LIMIT',
  'PARTITION_LIMIT',
  'SCHEDULE_LIMIT',
] as const

function unparsed(value: unknown): unknown {
  return value
}
