import Type from 'typebox'
import { PARTITIONS_PER_CREATE_MAX, REPLICATION_FACTOR_MAX } from '../admin-requests.js'
import { BROWSED_MESSAGES, OFFSETS } from '../browse-request.js'
import { DURABILITIES } from '@sluice/domain'
import { REDRIVE_RATE_MAX, REDRIVE_TARGETS, REDRIVEN_MESSAGES } from '../redrive-request.js'
import { GROWTH_LIMIT_MAX, GROWTHS, PARTITIONS_PER_TOPIC_MAX, LIMIT_MIN } from '../topic-change.js'
import {
  Optional,
  Whole,
  TopicName,
  Partition,
  Time,
  topicFields,
  STRICT,
  NOTHING,
  Switch,
  TopicBody,
} from './fields.js'

const TopicLimit = (description: string) =>
  Optional(Whole({ minimum: LIMIT_MIN, maximum: Number.MAX_SAFE_INTEGER }, description))
const DeadLetterOffset = Whole(
  OFFSETS,
  'The offset of one dead letter. It needs partition, unless the topic has only one',
)
const topicChangeFields = {
  growth: Optional(
    Type.Enum(GROWTHS, {
      description: 'When it gets another partition by itself; default is what the cluster does',
    }),
  ),
  growth_limit: Optional(
    Whole({ minimum: 1, maximum: GROWTH_LIMIT_MAX }, 'Messages, bytes, or messages a second, per partition'),
  ),
  partitions_max: Optional(
    Whole({ minimum: 1, maximum: PARTITIONS_PER_TOPIC_MAX }, 'Partitions that it may grow to by itself'),
  ),
  retention_ms: TopicLimit('Milliseconds that a partition keeps a message; default for ever'),
  retention_bytes: TopicLimit('Bytes that a partition keeps; default all'),
  retention_messages: TopicLimit('Messages that a partition keeps; default all'),
  retention_by_key: Optional(Type.Boolean({ description: 'Former name of compacted' })),
  compacted: Optional(
    Type.Boolean({
      description:
        'A partition keeps the newest message of each key, and removes earlier ones. Default false',
    }),
  ),
  message_bytes_max: TopicLimit(
    'Bytes of a message with its key and headers, at most SLUICE_MESSAGE_BYTES_MAX, which is the default',
  ),
  dedup_window_ms: TopicLimit('Milliseconds for which a dedup_key counts; default 600000'),
  acks: Optional(
    Type.Enum(DURABILITIES, {
      description: 'For produce calls that do not say it themselves. Default quorum',
    }),
  ),
}

/** Calls about topics. */
export const TOPIC_SCHEMAS = {
  createTopic: {
    summary: 'Makes a topic',
    body: Type.Object(
      {
        ...topicFields,
        name: Optional(TopicName),
        partitions: Optional(Whole({ minimum: 1, maximum: PARTITIONS_PER_CREATE_MAX }, 'Default 1')),
        replication_factor: Optional(Whole({ minimum: 1, maximum: REPLICATION_FACTOR_MAX }, 'Default 3')),
        ...topicChangeFields,
      },
      STRICT,
    ),
  },
  listTopics: { summary: 'All topics', querystring: NOTHING },
  getTopic: { summary: 'One topic', params: Type.Object({ topic: TopicName }) },
  alterTopic: {
    summary: 'Changes what a topic does, and how many partitions take messages',
    params: Type.Object({ topic: TopicName }),
    body: Type.Object(
      {
        partitions: Optional(
          Whole({ minimum: 1, maximum: PARTITIONS_PER_TOPIC_MAX }, 'More are added, fewer are closed'),
        ),
        ...topicChangeFields,
      },
      STRICT,
    ),
  },
  deleteTopic: {
    summary: 'Deletes a topic with its messages, producers and consumers',
    params: Type.Object({ topic: TopicName }),
  },
  addPartition: { summary: 'Adds a partition to a topic', body: TopicBody },
  listPartitions: {
    summary: 'Where the partitions of a topic are, and what they hold',
    params: Type.Object({ topic: TopicName }),
  },
  browseMessages: {
    summary: 'Messages of a topic, in the order of their times; moves no consumer',
    params: Type.Object({ topic: TopicName }),
    querystring: Type.Object(
      {
        partition: Optional(Partition, 'Default: all of them'),
        offset: Optional(Whole(OFFSETS, 'Messages from this offset on; needs partition')),
        before: Optional(Whole(OFFSETS, 'The newest messages before this offset; needs partition')),
        time: Optional(Time, 'Messages of this time and later'),
        key: Optional(Type.String(), 'Only messages of this key'),
        key_base64: Optional(Type.String({ contentEncoding: 'base64' })),
        max_messages: Optional(
          Whole({ minimum: 1, maximum: BROWSED_MESSAGES.max }, `Default ${BROWSED_MESSAGES.default}`),
        ),
      },
      STRICT,
    ),
  },
  discard: {
    summary: 'Removes one dead letter, and unblocks the key or partition that it blocks',
    params: Type.Object({ topic: TopicName }),
    body: Type.Object({ partition: Optional(Partition), offset: DeadLetterOffset }, STRICT),
  },
  redrive: {
    summary:
      'Redelivers dead letters to the groups that failed, the oldest first, and removes them from the dead-letter topic',
    params: Type.Object({ topic: TopicName }),
    body: Optional(
      Type.Object(
        {
          to: Optional(
            Type.Enum(REDRIVE_TARGETS, {
              description:
                'topic: republishes the messages, so every group receives them. Default group, and topic below feature level 5',
            }),
          ),
          partition: Optional(Partition),
          offset: Optional(DeadLetterOffset),
          dry_run: Optional(Switch('Only says what would be moved')),
          max_messages: Optional(
            Whole({ minimum: 1, maximum: REDRIVEN_MESSAGES.max }, `Default ${REDRIVEN_MESSAGES.default}`),
          ),
          rate: Optional(
            Whole(
              { minimum: 1, maximum: REDRIVE_RATE_MAX },
              'Messages a second. Default: as fast as it goes',
            ),
          ),
        },
        STRICT,
      ),
    ),
  },
} as const
