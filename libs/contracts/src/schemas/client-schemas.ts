import Type from 'typebox'
import { CONSUMED_MESSAGES_MAX, UNSETTLED_MESSAGES, WAIT_MS_MAX } from '../consumer-requests.js'
import { DURABILITIES, LEASE_ORDERS } from '@sluice/domain'
import {
  DEAD_LETTER_POLICIES,
  DELIVERIES_MAX,
  LEASE_MS,
  RETRY_BACKOFFS,
  RETRY_DELAY_MS_MAX,
  WINDOW_MS,
} from '../lease-terms.js'
import { CLOCK_OFFSET_MS_MAX, MESSAGE_ID_CHARACTERS_MAX, MESSAGES_PER_CALL_MAX } from '../produce-request.js'
import {
  Optional,
  Id,
  Whole,
  TopicName,
  Partition,
  Time,
  topicFields,
  STRICT,
  NOTHING,
  TopicBody,
} from './fields.js'

const GroupName = TopicName
const messageFields = {
  message: Optional(Type.String()),
  message_base64: Optional(Type.String({ contentEncoding: 'base64' })),
  key: Optional(Type.String({ description: 'Messages of a key keep their order' })),
  key_base64: Optional(Type.String({ contentEncoding: 'base64' })),
  headers: Optional(Type.Record(Type.String(), Type.Union([Type.String(), Type.Null()]))),
  timestamp: Optional(Time),
  partition: Optional(Partition),
  message_id: Optional(
    Type.String({
      minLength: 1,
      maxLength: MESSAGE_ID_CHARACTERS_MAX,
      description: "The producer's name for this message: sent again, it is not stored again",
    }),
  ),
  dedup_key: Optional(
    Type.String({
      minLength: 1,
      maxLength: MESSAGE_ID_CHARACTERS_MAX,
      description:
        'The topic stores one message with this key within its dedup_window_ms, whichever producer sends it',
    }),
  ),
}
const consumerFields = { consumer_id: Id('From POST /consumer/register'), ...topicFields }
const AckIds = Type.Array(Type.String(), {
  minItems: 1,
  maxItems: CONSUMED_MESSAGES_MAX,
  description: 'As the messages have them in ack_id',
})
const EACH = 'With ack: each.'
const Member = Type.String({
  minLength: 1,
  description:
    'Name of the reader, with order: partition. Partitions are shared out among those that have a name',
})
const settingsFields = {
  auto_offset_reset: Optional(
    Type.Union([Type.Literal('earliest'), Type.Literal('none')], {
      description:
        'When messages were deleted before they were read: go on behind them, or fail. Default earliest',
    }),
  ),
  lease_ms: Optional(
    Whole(
      { minimum: LEASE_MS.min, maximum: LEASE_MS.max },
      `${EACH} How long a reader has for a message before others are given it. Default ${LEASE_MS.default}`,
    ),
  ),
  deliveries_max: Optional(
    Whole({ minimum: 1, maximum: DELIVERIES_MAX.max }, 'Former name of max_deliveries'),
  ),
  max_deliveries: Optional(
    Whole(
      { minimum: 1, maximum: DELIVERIES_MAX.max },
      `${EACH} A message that fails so often goes to the dead-letter topic. Default ${DELIVERIES_MAX.default}`,
    ),
  ),
  dead_letter_topic: Optional(
    Type.String({ description: `${EACH} Default: the name of the topic, and .dead behind it` }),
  ),
  on_dead_letter: Optional(
    Type.Enum(DEAD_LETTER_POLICIES, {
      description:
        'With order: key or partition. block: a dead letter blocks its key or partition until it is redriven or discarded. Default skip',
    }),
  ),
  retry_delay_ms: Optional(
    Whole(
      { minimum: 0, maximum: RETRY_DELAY_MS_MAX },
      `${EACH} How long a message rests that is given back. Default 0`,
    ),
  ),
  retry_backoff: Optional(
    Type.Enum(RETRY_BACKOFFS, { description: `${EACH} exponential: twice as long each time. Default fixed` }),
  ),
  retry_delay_max_ms: Optional(Whole({ minimum: 0, maximum: RETRY_DELAY_MS_MAX }, `${EACH} Default an hour`)),
  retry_jitter: Optional(
    Type.Boolean({ description: `${EACH} At random between half of the time and all of it. Default false` }),
  ),
  order: Optional(
    Type.Enum(LEASE_ORDERS, {
      description: `${EACH} key: a message waits until all earlier ones with its key are done. partition: until all earlier ones of its partition are. time: messages of all partitions come in the order of their times. Default any`,
    }),
  ),
  window_ms: Optional(
    Whole(
      { minimum: WINDOW_MS.min, maximum: WINDOW_MS.max },
      `With order: time. How long messages are held for earlier ones. Default ${WINDOW_MS.default}`,
    ),
  ),
}
const ConsumeFields = Type.Object(
  {
    ...consumerFields,
    max_messages: Optional(
      Whole({ minimum: 1, maximum: CONSUMED_MESSAGES_MAX }, 'Asks for the form with a list'),
    ),
    wait_ms: Optional(Whole({ minimum: 0, maximum: WAIT_MS_MAX }, 'How long to wait for a message')),
    has_others: Optional(
      Type.Boolean({
        description: 'With ack: each. The worker holds other messages, so it receives no last attempt',
      }),
    ),
    defer_last_attempts: Optional(
      Type.Boolean({
        description: 'As `has_others`, and later messages overtake a last attempt where the order allows it.',
      }),
    ),
    member: Optional(Member),
  },
  STRICT,
)
const ConsumerFields = Type.Object(consumerFields, STRICT)

/** Calls of producers and consumers. */
export const CLIENT_SCHEMAS = {
  registerProducer: { summary: 'Registers a producer; makes its topic when there is none', body: TopicBody },
  deregisterProducer: {
    summary: 'Removes a producer; may be repeated',
    body: Type.Object({ producer_id: Id('From POST /producer/register'), ...topicFields }, STRICT),
  },
  produce: {
    summary: 'Publishes one message, or several',
    body: Type.Object(
      {
        producer_id: Id('From POST /producer/register'),
        ...topicFields,
        acks: Optional(
          Type.Enum(DURABILITIES, {
            description:
              "leader: answered as soon as the partition's leader has the messages on its disk. They are lost if it dies before another broker has them. Default: what the topic says, else quorum",
          }),
        ),
        clock_offset_ms: Optional(
          Type.Number({
            minimum: -CLOCK_OFFSET_MS_MAX,
            maximum: CLOCK_OFFSET_MS_MAX,
            description:
              'What is to be added to the clock of the producer to have the right time. Stored with messages that have a timestamp',
          }),
        ),
        ...messageFields,
        messages: Optional(
          Type.Array(Type.Union([Type.String(), Type.Object(messageFields, STRICT)]), {
            minItems: 1,
            maxItems: MESSAGES_PER_CALL_MAX,
          }),
        ),
      },
      STRICT,
    ),
  },
  deregisterConsumer: {
    summary: 'Removes a consumer and its positions; may be repeated',
    body: Type.Object(consumerFields, STRICT),
  },
  pauseConsumer: {
    summary: 'Gives a consumer no messages until it is resumed; may be repeated',
    body: Type.Object(consumerFields, STRICT),
  },
  resumeConsumer: {
    summary: 'Gives a consumer messages again; may be repeated',
    body: Type.Object(consumerFields, STRICT),
  },
  registerConsumer: {
    summary: 'Registers a consumer of a topic that exists',
    body: Type.Object(
      {
        ...topicFields,
        start: Optional(
          Type.Union([Type.Literal('earliest'), Type.Literal('latest'), Time], {
            description: 'Default earliest',
          }),
        ),
        ack: Optional(
          Type.Enum(['auto', 'manual', 'each'], {
            description:
              'auto (default): delivery moves the position. manual: every reader gets every message until the position is ' +
              'moved. each: every message has one reader at a time, until it is acknowledged',
          }),
        ),
        group: Optional(
          GroupName,
          'Gives every reader that names the group in this topic the same consumer. The first one registers it. Later ones change the settings that they name, and get the others from the group',
        ),
        ...settingsFields,
      },
      STRICT,
    ),
  },
  listGroups: { summary: 'The consumer groups of all topics', querystring: NOTHING },
  getGroup: {
    summary: 'How far a group is in each of its topics',
    params: Type.Object({ group: GroupName }),
  },
  alterGroup: {
    summary:
      'Changes settings of a group, in one topic or in all that it reads. The group keeps its position',
    params: Type.Object({ group: GroupName }),
    body: Type.Object({ ...topicFields, ...settingsFields }, STRICT),
  },
  consumeByBody: {
    summary: 'The next unread message, or messages; partitions take turns',
    body: ConsumeFields,
  },
  consumeByQuery: {
    summary: 'The next unread message, or messages; partitions take turns',
    querystring: Type.Partial(ConsumeFields),
  },
  stream: {
    summary:
      'Messages as they come, as server-sent events or over a WebSocket, for a consumer with ack: manual or each. With ' +
      'ack: manual Last-Event-ID goes on behind an event',
    querystring: Type.Object(
      {
        ...consumerFields,
        max_messages: Optional(
          Whole(
            { minimum: UNSETTLED_MESSAGES.min, maximum: UNSETTLED_MESSAGES.max },
            `With ack: each, how many messages the client may have that it has not settled. Default ${UNSETTLED_MESSAGES.fallback}`,
          ),
        ),
        member: Optional(Member),
      },
      STRICT,
    ),
  },
  acknowledge: {
    summary:
      'Done with a message and everything before it in its partition; with ack: each, done with single messages',
    body: Type.Union([
      Type.Object(
        {
          ...consumerFields,
          partition: Partition,
          offset: Whole({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }, 'Of the message'),
        },
        { ...STRICT, title: 'A position' },
      ),
      Type.Object({ ...consumerFields, ack_ids: AckIds }, { ...STRICT, title: 'Messages' }),
    ]),
  },
  nack: {
    summary:
      'Reports a failed attempt: the messages are redelivered, or become dead letters after the final one',
    body: Type.Object(
      {
        ...consumerFields,
        ack_ids: AckIds,
        delay_ms: Optional(
          Whole({ minimum: 0, maximum: RETRY_DELAY_MS_MAX }, 'Default: as the consumer was registered'),
        ),
        error: Optional(
          Type.String({ description: 'What went wrong; its first 200 characters stay with the message' }),
        ),
        stack: Optional(
          Type.String({
            description:
              'A stack trace. After the final attempt, the dead letter carries its first 4,000 characters',
          }),
        ),
        dead_letter: Optional(
          Type.Boolean({
            description: 'Moves the messages to the dead-letter topic without a further attempt',
          }),
        ),
      },
      STRICT,
    ),
  },
  release: {
    summary:
      'Returns messages that were not attempted: they are available at once, and the delivery is not counted',
    body: Type.Object({ ...consumerFields, ack_ids: AckIds }, STRICT),
  },
  extend: {
    summary: 'Takes more time for messages',
    body: Type.Object(
      {
        ...consumerFields,
        ack_ids: AckIds,
        lease_ms: Optional(
          Whole(
            { minimum: LEASE_MS.min, maximum: LEASE_MS.max },
            'From now on. Default: as the consumer was registered',
          ),
        ),
        member: Optional(Member),
      },
      STRICT,
    ),
  },
  leave: {
    summary: 'Gives the partitions of a reader to others at once; may be repeated',
    body: Type.Object({ ...consumerFields, member: Member }, STRICT),
  },
  seek: {
    summary: 'Moves a consumer',
    body: Type.Object(
      {
        ...consumerFields,
        partition: Optional(Partition),
        offset: Optional(Whole({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }, 'Next to be delivered')),
        to: Optional(Type.Union([Type.Literal('earliest'), Type.Literal('latest'), Time])),
      },
      STRICT,
    ),
  },
  lag: { summary: 'Messages left, by partition', querystring: Type.Partial(ConsumerFields) },
  size: { summary: 'Messages left', querystring: Type.Partial(ConsumerFields) },
} as const
