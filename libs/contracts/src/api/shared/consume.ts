import Type from 'typebox'
import { optional, withDefault } from '../../definition/fields.js'
import { bodyOrQuery, rejectUnread, type RequestParts } from '../../definition/request.js'
import { BareSuccess, Count, List, Marker, Positive, Strict } from '../../definition/response.js'
import { BOOLEAN, integer } from '../../definition/value-types.js'
import {
  CONSUMED_MESSAGES_MAX,
  type ConsumeRequest,
  parseConsumeRequest,
  WAIT_MS_MAX,
  WORKER_NAME,
} from '../../parsers/consume-request.js'
import { CONSUMER_ERRORS, consumerFields, memberField } from './consumer.js'
import { deliveredMessage } from './message.js'
import { settingDetails } from './consumer-settings.js'

/** Only for documentation, because consuming is a hot path and has a hand-written parser. */
export const consumeFields = {
  ...consumerFields,
  max_messages: optional(
    integer({ min: 1, max: CONSUMED_MESSAGES_MAX }),
    'Maximum number of messages to return. With this field the response has a list, which can be empty. Without it the response is one message, or the error `NO_MESSAGES`.',
  ),
  wait_ms: withDefault(
    integer({ min: 0, max: WAIT_MS_MAX }),
    0,
    'How long to wait for a message if none is available (long polling), in milliseconds.',
  ),
  has_others: withDefault(
    BOOLEAN,
    false,
    'With `ack: each`: the worker is still processing other messages, so it must not receive the final attempt at a message.',
  ),
  defer_last_attempts: withDefault(
    BOOLEAN,
    false,
    "Implies `has_others`. While a message waits for its final delivery attempt, later messages are delivered before it, if the consumer's order allows that.",
  ),
  share_last_attempts: withDefault(
    BOOLEAN,
    false,
    'With `ack: each`: allows a final attempt that follows a nack to be delivered with other messages, without `last_attempt`. If its lease expires, the attempt is repeated alone.',
  ),
  starts_at_once: withDefault(
    BOOLEAN,
    false,
    'With `ack: each`: every message of the response goes straight to a free handler. Without it, a job that must not wait in a prefetch buffer is delivered alone, like a final attempt.',
  ),
  member: memberField,
  worker: optional(
    WORKER_NAME,
    'With `ack: each`: a name for this worker, which the status of its jobs shows.',
  ),
}

export const parseConsume = (parts: RequestParts): ConsumeRequest =>
  parseConsumeRequest(rejectUnread(parts, bodyOrQuery(parts)))

const deliveryFields = {
  lease_ms: Type.Optional(Positive('With `ack: each`: duration of the leases, in milliseconds.')),
  waited_ms: Type.Optional(
    Count(
      'With `ack: each` and `wait_ms`: how long the request waited before its messages were leased, in milliseconds. The leases began about this long after the request was sent, however late the response is read.',
    ),
  ),
  max_deliveries: Type.Optional(
    Positive(
      'With `ack: each`: the current delivery limit. A message whose `delivery_count` has reached it moves to the dead-letter topic if this delivery fails.',
    ),
  ),
  skipped: Type.Optional(
    Type.Record(Type.String(), Type.Integer({ minimum: 1 }), {
      description:
        'The number of messages that were deleted before the consumer received them, by partition.',
    }),
  ),
}

export const consumeOperation = {
  path: '/consumer/consume',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'deduplicated-consume',
  isCommonPath: true,
  transport: 'relay',
  isLongPoll: true,
  tag: 'Consumers',
  response: Type.Union([
    BareSuccess({ ...deliveredMessage, ...deliveryFields }, 'One message'),
    BareSuccess(
      {
        count: Count('Number of messages in the response.'),
        messages: List(Strict(deliveredMessage), 'The delivered messages.'),
        ...deliveryFields,
        held: Marker(
          'Messages may be held back by the rate limit of the consumer, or with `order: time` until their reordering window ends.',
        ),
        rate_limit: Type.Optional(
          Type.Number({
            description: 'The rate limit of the consumer, in deliveries per second, if it has one.',
          }),
        ),
        key_concurrency: settingDetails.key_concurrency,
        key_rate_limit: settingDetails.key_rate_limit,
        last_attempt_waits: Marker(
          'The final attempt at a message is waiting for a worker that holds no other message.',
        ),
        max_stalls: settingDetails.max_stalls,
        avoid_prefetch: Marker(
          'A job that one expired lease would fail was delivered or withheld. Send `starts_at_once` to receive such jobs together with others.',
        ),
        paused: Marker('The consumer is paused, and receives no new messages until it is resumed.'),
      },
      'With max_messages',
    ),
  ]),
  errors: [...CONSUMER_ERRORS, 'NO_MESSAGES', 'OFFSET_OUT_OF_RANGE'],
} as const
