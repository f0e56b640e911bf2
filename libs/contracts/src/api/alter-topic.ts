import { BrokerError, type TopicName } from '@sluice/domain'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BOOLEAN } from '../definition/value-types.js'
import { invalidField, TOPIC_SPELLINGS } from '../request-fields.js'
import {
  PARTITION_COUNT,
  REPLICATION_FACTOR,
  topicChangeOf,
  type TopicChangeRequest,
  topicSettingFields,
} from './shared/topic-settings.js'
import { FORCE_KEY_MOVES, GROWTH_ERRORS, topicParams, TopicResponse } from './shared/topic.js'

export interface AlterTopicRequest {
  readonly topic: TopicName
  readonly change: TopicChangeRequest
  /** The number of partitions that should accept messages. */
  readonly partitions: number | undefined
  readonly replicationFactor: number | undefined
  readonly ifMissing: boolean
  readonly force: boolean
}

const body = {
  partitions: optional(
    PARTITION_COUNT,
    'The new number of open partitions. A higher number adds partitions. A lower number closes the newest ones, down to `key_partitions`, and they stay until retention has emptied them. The topic then grows only if it sets `growth`.',
  ),
  replication_factor: optional(
    REPLICATION_FACTOR,
    'The new number of replicas of each partition. A rebalance adds or removes replicas after the response, and `replication_settled` in `GET /topics/{topic}` says when it has finished.',
  ),
  ...topicSettingFields,
}

const IF_MISSING = withDefault(
  BOOLEAN,
  false,
  'Applies only the settings that were never set, and adds no limit to a topic that has a retention of its own. It excludes `partitions`, `replication_factor` and `growth`.',
)

export const alterTopic = defineOperation({
  method: 'PATCH',
  path: '/topics/{topic}',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'client-only',
  tag: 'Topics',
  summary: 'Change a topic',
  description:
    'Changes the settings of a topic, its number of partitions or its replication factor. Omitted fields keep their values. A topic cannot be renamed.',
  request: validated(
    {
      params: topicParams,
      body: { ...body, if_missing: IF_MISSING, force: FORCE_KEY_MOVES },
      tolerated: TOPIC_SPELLINGS,
    },
    (values, input): AlterTopicRequest => {
      const { field, value: newName } = input.pick(TOPIC_SPELLINGS)
      if (newName !== undefined)
        throw invalidField(field, 'is not allowed in the body, because a topic cannot be renamed')
      const { topic, partitions, replication_factor: replicationFactor } = values
      const change = topicChangeOf(values)
      if (partitions === undefined && replicationFactor === undefined && Object.keys(change).length === 0)
        throw new BrokerError(
          'INVALID_REQUEST',
          `the request changes nothing; set one of ${Object.keys(body).join(', ')}`,
          { field: 'partitions' },
        )
      const excluded = (['partitions', 'replication_factor', 'growth'] as const).find(
        (one) => values[one] !== undefined,
      )
      if (values.if_missing && excluded !== undefined)
        throw invalidField(excluded, 'cannot be combined with if_missing')
      return {
        topic,
        change,
        partitions,
        replicationFactor,
        ifMissing: values.if_missing,
        force: values.force,
      }
    },
  ),
  response: TopicResponse,
  example: { params: { topic: 'orders' }, body: { retention_messages: 1_000_000 } },
  errors: GROWTH_ERRORS,
})
