import {
  type TopicName as Name,
  RETENTION_SETTINGS,
  type RetentionKey,
  type TopicSetting,
  type TopicSettingFields,
  topicSettings,
} from '@sluice/domain'
import Type from 'typebox'
import { type Field, optional, required, withDefault } from '../../definition/fields.js'
import { validated } from '../../definition/request.js'
import { DateTime, List, Marker, Positive, Success, Text, TopicName } from '../../definition/response.js'
import { BOOLEAN, matching, NAME } from '../../definition/value-types.js'
import { TOPIC_SPELLINGS } from '../../request-fields.js'
import { RETENTION_KEPT_LONGER, Warnings } from './warnings.js'

export interface TopicRequest {
  readonly topic: Name
  /** The client's spelling, such as `topic_name` or `topic`, which errors repeat. */
  readonly topicField: string
}

/** If a request has several of the `spellings`, the first is used. */
export function topicNameField(spellings: readonly string[] = TOPIC_SPELLINGS): Field<TopicRequest> {
  return {
    ...required(NAME, 'Name of the topic.'),
    aliases: spellings.slice(1),
    read(input) {
      const { field, value } = input.pick(spellings)
      return { topic: NAME.parse(value, field), topicField: field }
    },
  }
}

/** The part of every request that can create a topic with a purpose. */
export interface PurposeRequest {
  readonly topicPurpose: string | undefined
}

export const TOPIC_PURPOSE = optional(
  matching(/^[a-z0-9-]{1,32}$/, '1 to 32 lowercase letters, digits or hyphens'),
  'A label, such as `bullmq`, that a topic keeps as its `purpose` if this request creates it. Such a request does not fill in the settings of an existing topic.',
)

export const topicParams = { topic: required(NAME, 'Name of the topic.') }

export const topicInPath = validated({ params: topicParams }, ({ topic }): TopicRequest => ({
  topic,
  topicField: 'topic',
}))

export const FORCE_KEY_MOVES = withDefault(
  BOOLEAN,
  false,
  'Allows a change that moves the keys of Kafka producers, or that can revive old values in a compacted topic. Without it, such a change fails with `PARTITION_LIMIT`.',
)

const Limit = (description: string) => Type.Optional(Positive(description))

type Details<Fields> = { [Name in keyof Fields]-?: Type.TOptional<Type.TUnsafe<Required<Fields>[Name]>> }

function detailsOf(settings: readonly TopicSetting[]): Details<TopicSettingFields> {
  const schemaOf = ({ type, response: description }: TopicSetting): Type.TSchema => {
    if (typeof type !== 'string') return Type.Optional(Type.Enum([...type], { description }))
    return type === 'switch' ? Marker(description) : Limit(description)
  }
  return Object.fromEntries(settings.map((one) => [one.field, schemaOf(one)])) as Details<TopicSettingFields>
}

export const retentionDetails: Details<TopicSettingFields<RetentionKey>> = detailsOf(RETENTION_SETTINGS)

export const topicDetails = {
  name: TopicName,
  partitions: List(Type.String(), 'Names of the partitions that accept messages.'),
  closing: List(
    Type.String(),
    'Names of the partitions that no longer accept messages. Each is removed once retention has emptied it.',
  ),
  key_partitions: Positive(
    'Number of partitions that messages with a key are spread over. They are the first partitions of the topic.',
  ),
  growth: Type.Optional(
    Text('When a partition is added automatically. Absent if the cluster default applies.'),
  ),
  growth_limit: Limit('The threshold per partition for `growth`.'),
  partitions_max: Limit('The number of partitions at which automatic growth stops.'),
  replication_factor: Positive('Number of replicas of each partition.'),
  ...detailsOf(topicSettings(['retentionByKey', 'tombstoneRetentionMs', 'dedupWindowMs'])),
  created_at: DateTime('When the topic was created.'),
}

export const TopicLineage = Text(
  'Changes when the topic is created again, restored or recovered by force, after which its offsets may be reused.',
)

export const TopicResponse = Success({
  topic: TopicName,
  ...topicDetails,
  warnings: Warnings(
    `${RETENTION_KEPT_LONGER} \`RETENTION_MAY_RETURN\`: the retention is removed, but returns when a request gives a group its period again.`,
    "Warnings about the topic's retentions.",
  ),
})

/** The errors of a request that can add partitions to a topic. */
export const GROWTH_ERRORS = ['TOPIC_NOT_FOUND', 'PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'] as const
