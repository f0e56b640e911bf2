import Type from 'typebox'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success, TopicName } from '../definition/response.js'
import { integer } from '../definition/value-types.js'
import { TOPIC_SPELLINGS_ALL } from '../request-fields.js'
import {
  REPLICATION_FACTOR,
  topicChangeOf,
  type TopicChangeRequest,
  topicSettingFields,
} from './shared/topic-settings.js'
import {
  type PurposeRequest,
  TOPIC_PURPOSE,
  topicDetails,
  topicNameField,
  type TopicRequest,
} from './shared/topic.js'
import { RETENTION_KEPT_LONGER, SETTING_WITHHELD, Warnings } from './shared/warnings.js'

export interface CreateTopicRequest extends TopicRequest, PurposeRequest {
  readonly partitions: number | undefined
  readonly replicationFactor: number | undefined
  readonly change: TopicChangeRequest
}

export const createTopic = defineOperation({
  method: 'POST',
  path: '/topics',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'none',
  tag: 'Topics',
  summary: 'Create a topic',
  description:
    'Creates a topic and its partitions. Messages with a key are only spread over the partitions that the topic is created with. Without any retention field, the topic gets `default_retention` of `GET /settings`, unless it is compacted or a dead-letter topic. If the topic exists, the request applies those of its settings that were never set, and fails with `TOPIC_EXISTS` if there are none. It shortens no retention over stored messages. It fails with `PARTITION_LIMIT` if a worker or a publish has created the topic, and it can no longer get `partitions`.',
  request: validated(
    {
      body: {
        topic_name: topicNameField(TOPIC_SPELLINGS_ALL),
        partitions: optional(
          integer({ min: 1, max: 64 }),
          'Number of partitions, which then stays unless the topic sets `growth`. Without it, the topic starts with one, and grows.',
        ),
        replication_factor: optional(
          REPLICATION_FACTOR,
          'Number of replicas of each partition. The default is `replication_factor` in `GET /settings`.',
        ),
        ...topicSettingFields,
        topic_purpose: TOPIC_PURPOSE,
      },
    },
    (values): CreateTopicRequest => ({
      ...values.topic_name,
      partitions: values.partitions,
      replicationFactor: values.replication_factor,
      change: topicChangeOf(values),
      topicPurpose: values.topic_purpose,
    }),
  ),
  response: Success({
    topic: TopicName,
    created: Type.Boolean({ description: 'False if the topic already existed.' }),
    ...topicDetails,
    warnings: Warnings(
      `${RETENTION_KEPT_LONGER} ${SETTING_WITHHELD}`,
      "Warnings about the topic's settings.",
    ),
  }),
  example: { body: { topic_name: 'orders', partitions: 3, retention_ms: 604_800_000 } },
  errors: ['TOPIC_EXISTS', 'PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'],
})
