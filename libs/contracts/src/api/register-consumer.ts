import {
  BrokerError,
  GROUP_SETTINGS,
  type GroupSettingsChange,
  type TopicName as Topic,
} from '@sluice/domain'
import Type from 'typebox'
import { type Fields, optional, resettable, type ValuesOf } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import {
  Count,
  List,
  PartitionName,
  Positive,
  Strict,
  Success,
  Text,
  TopicName,
} from '../definition/response.js'
import { choice, NAME, type ValueType } from '../definition/value-types.js'
import {
  checkSettings,
  consumerSettingFields,
  EffectiveSettings,
  settingsChangeOf,
} from './shared/consumer-settings.js'
import { type ConsumerStart, position } from './shared/consumer.js'
import { GroupName, LeftBehind } from './shared/group.js'
import { ephemeralField } from './shared/health.js'
import { FILTER } from './shared/message-filter.js'
import { OTHER_TOPICS } from './shared/queue.js'
import { topicNameField, type TopicRequest } from './shared/topic.js'
import { Warnings } from './shared/warnings.js'

interface GroupStart {
  readonly kind: 'group'
  readonly groupName: string
  /** The new group does not inherit the old group's filter. */
  readonly dropsFilter?: true
}

const POSITION = position(['earliest', 'latest', 'kafka'])

export const START: ValueType<NonNullable<RegisterConsumerRequest['start']>> = {
  schema: {
    anyOf: [
      ...(POSITION.schema['anyOf'] as readonly object[]),
      {
        type: 'object',
        properties: { group: NAME.schema },
        required: ['group'],
        additionalProperties: false,
      },
    ],
  },
  parse(value, field) {
    const isGroup = typeof value === 'object' && value !== null && Object.keys(value).join() === 'group'
    if (!isGroup) return POSITION.parse(value, field)
    return { kind: 'group', groupName: NAME.parse((value as { readonly group: unknown }).group, field) }
  },
}

/** The fields of a request that can replace a group, in which the filter may be `null`. */
export const successorFields: Fields = {
  filter: resettable(
    FILTER,
    `${GROUP_SETTINGS.filter.request} With a \`start\` from another group, \`null\` drops that group's filter.`,
  ),
}

/** Reads a request with `successorFields`. Without a start from another group, a filter of `null` counts as absent. */
export function startAndSettingsOf(
  start: RegisterConsumerRequest['start'],
  values: ValuesOf<Fields>,
): Pick<RegisterConsumerRequest, 'start' | 'settings'> {
  if (values['filter'] !== null) return { start, settings: settingsChangeOf(values) }
  return {
    start: start?.kind === 'group' ? { ...start, dropsFilter: true } : start,
    settings: settingsChangeOf({ ...values, filter: undefined }),
  }
}

export const START_WARNINGS =
  '`KAFKA_GROUP_REPLAY`: below feature level 12, the request had no `start`, and the group replays messages that the Kafka group with its name has consumed. `MESSAGES_SKIPPED`: messages were deleted before that Kafka group consumed them. `JOBS_LEFT_BEHIND`: the group to start from has jobs that no new group matches. `JOBS_RERUN`: a deleted group had already taken over some of the same jobs. `PAUSE_INHERITED`: the group is paused because it is paused in other topics of the request.'

export interface RegisterConsumerRequest extends TopicRequest {
  readonly start: ConsumerStart | { readonly kind: 'kafka' } | GroupStart | undefined
  readonly ack: 'auto' | 'manual' | 'each'
  /** The request did not name its `ack`. */
  readonly omitsAck?: true
  readonly isEphemeral: boolean
  readonly settings: GroupSettingsChange
  /** If absent, the client gets a consumer id of its own. */
  readonly groupName: string | undefined
  readonly otherTopics?: readonly Topic[]
}

export const registerConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/register',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'registration',
  tag: 'Consumers',
  summary: 'Register a consumer',
  description:
    'Returns a consumer id for an existing topic. With `group`, the request joins a consumer group, and creates the group if it does not exist.',
  request: validated(
    {
      body: {
        topic_name: topicNameField(),
        group: optional(
          NAME,
          'A consumer group. All clients that name the same group and topic share one consumer id. A client that joins changes the settings that it specifies, and inherits the others from the group.',
        ),
        start: optional(
          START,
          'Where a new consumer starts: at the oldest message (`earliest`, the default), after the newest message (`latest`), or at the first message with this timestamp or a later one. With `kafka`, a new group starts at the committed offsets of the Kafka group with its name. With `{"group": name}`, a new group pauses that group, takes over its unfinished jobs, and inherits the settings that the request omits. While some of them are running, the request fails with `GROUP_NOT_EMPTY`: retry it. Several groups can start from one if their filters do not overlap. A new group must have a `start` if its name belongs to a replaced, a forcibly deleted or a Kafka group of the topic.',
        ),
        ack: optional(
          choice(['auto', 'manual', 'each']),
          'The acknowledgement mode, which is required to create a group. Otherwise the default is `auto`. `auto`: sending a message acknowledges it. `manual`: messages are redelivered, to every worker, until their offset is acknowledged. `each`: every message is leased to one worker at a time until it is acknowledged.',
        ),
        ephemeral: ephemeralField,
        other_topics: optional(
          OTHER_TOPICS,
          "With `group`: the worker's other topics, each of which needs the `consume` scope. A new group starts paused if it is paused in all of those that have it.",
        ),
        ...consumerSettingFields,
        ...successorFields,
      },
    },
    (values): RegisterConsumerRequest => {
      const { topic_name, group, ack = 'auto', ephemeral, other_topics: otherTopics } = values
      const { start, settings } = startAndSettingsOf(values.start, values)
      if (otherTopics !== undefined && group === undefined)
        throw new BrokerError('INVALID_REQUEST', 'other_topics needs a group', { field: 'other_topics' })
      if (ephemeral && group !== undefined)
        throw new BrokerError(
          'INVALID_REQUEST',
          'a consumer group cannot be ephemeral: omit group or ephemeral',
          { field: 'ephemeral' },
        )
      if (start?.kind === 'kafka' && group === undefined)
        throw new BrokerError(
          'INVALID_REQUEST',
          'start: kafka needs a group: set group to the name of the Kafka group',
          { field: 'start' },
        )
      if (start?.kind === 'group' && (group === undefined || group === start.groupName || ack !== 'each'))
        throw new BrokerError(
          'INVALID_REQUEST',
          `start: only a new group with "ack": "each" can start where group ${start.groupName} is; set group to another name`,
          { field: 'start' },
        )
      if (ack !== 'each') checkSettings(settings, { topic: topic_name.topic })
      return {
        ...topic_name,
        start,
        ack,
        ...(values.ack === undefined && { omitsAck: true }),
        settings,
        groupName: group,
        isEphemeral: ephemeral,
        ...(otherTopics && { otherTopics }),
      }
    },
  ),
  response: Success({
    consumer_id: Positive('The id to send with consume requests.'),
    cluster_id: Text(
      'The id of the cluster, which a restore preserves. Together with `consumer_id`, it identifies the consumer permanently.',
    ),
    // Only 0.10.0 reads this. Remove it in the release after 0.11.0.
    accepts_may_wait: Type.Optional(
      Type.Boolean({
        description: 'With `ack: each`: true, because an ack can have `may_wait`.',
      }),
    ),
    topic_lineage: Type.Optional(
      Text(
        "With `ack: each`: the topic's creation time, a slash, and an id that changes with every restore or forced recovery of the cluster.",
      ),
    ),
    topic: TopicName,
    group: Type.Optional(GroupName),
    replaces: Type.Optional(
      List(GroupName, 'The groups whose jobs this one has taken over, directly or not, newest first.'),
    ),
    replaced_consumer_ids: Type.Optional(
      List(Positive('Id of the consumer.'), 'The consumer id of each group in `replaces`.'),
    ),
    left_behind: LeftBehind,
    settings: Type.Optional(EffectiveSettings),
    warnings: Warnings(START_WARNINGS, 'Warnings about the start of the group.'),
    ephemeral: Type.Optional(
      Strict(
        {
          expire_after_ms: Positive(
            'How long the consumer can be inactive without expiring, in milliseconds.',
          ),
          topic_epoch: Text(
            'An opaque value that changes when the topic is recreated, loses a partition, or is restored or recovered. A new consumer can continue at the offsets of an expired one only if their values are equal.',
          ),
          cursors: List(
            Strict({
              partition: PartitionName,
              cursor: Count('The offset of the first message to deliver.'),
            }),
            'The start positions. In other partitions, the consumer starts at offset 0.',
          ),
        },
        { description: 'Present for an ephemeral consumer.' },
      ),
    ),
  }),
  example: { body: { topic_name: 'orders', group: 'billing', ack: 'each' } },
  errors: [
    'TOPIC_NOT_FOUND',
    'GROUP_MISMATCH',
    'GROUP_NOT_FOUND',
    'GROUP_NOT_EMPTY',
    'START_REQUIRED',
    'OFFSET_OUT_OF_RANGE',
    'GROUP_LIMIT',
    'JOB_LIMIT',
    'REGISTRATION_LIMIT',
  ],
})
