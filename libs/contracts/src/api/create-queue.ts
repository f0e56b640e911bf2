import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import {
  type RegisterConsumerRequest,
  START,
  START_WARNINGS,
  startAndSettingsOf,
  successorFields,
} from './register-consumer.js'
import { groupSettingFields } from './shared/consumer-settings.js'
import { groupInTopic, GroupName } from './shared/group.js'
import { EXAMPLE_QUEUE, queueFields, queueOf, type QueueRequest } from './shared/queue.js'
import { type PurposeRequest, TOPIC_PURPOSE } from './shared/topic.js'
import { RETENTION_KEPT_LONGER, SETTING_WITHHELD, Warnings } from './shared/warnings.js'

export type CreateQueueRequest = QueueRequest &
  PurposeRequest &
  Pick<RegisterConsumerRequest, 'start' | 'settings'> & { readonly ifMissing: boolean }

export const createQueue = defineOperation({
  method: 'POST',
  path: '/queue/create',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'Create or change a queue',
  description:
    'Creates a consumer group with `ack: each` in all of the topics atomically, and applies the given settings where it exists. Creating a missing topic needs the scope `admin` for it. A topic that joins a paused queue is paused.',
  request: validated(
    {
      body: {
        ...queueFields,
        start: optional(
          START,
          'Where the group starts in a topic that lacks it, as in `POST /consumer/register`.',
        ),
        ...groupSettingFields,
        ...successorFields,
        if_missing: withDefault(
          BOOLEAN,
          false,
          "Applies only the settings that no request has passed for the group, and shortens no retention of an existing group's stored messages. A new group shortens no period of its topic, and takes over one that a deleted group has left. An existing group's `order` and `filter` must still match.",
        ),
        topic_purpose: TOPIC_PURPOSE,
      },
    },
    (values): CreateQueueRequest => {
      const { start, group, if_missing: ifMissing, topic_purpose: topicPurpose } = values
      if (start?.kind === 'group' && start.groupName === group)
        throw invalidField('start', `must name another group than ${group}`)
      return { ...queueOf(values), ...startAndSettingsOf(start, values), ifMissing, topicPurpose }
    },
  ),
  response: Success({
    group: GroupName,
    topics: List(Strict(groupInTopic), "The group's settings in each topic."),
    warnings: Warnings(
      `${START_WARNINGS} ${RETENTION_KEPT_LONGER} ${SETTING_WITHHELD}`,
      'Warnings about the start of the group, and about its retentions.',
    ),
  }),
  example: { body: { ...EXAMPLE_QUEUE, retention_acked_ms: 3_600_000 } },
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
    'PARTITION_LIMIT',
    'NOT_ENOUGH_BROKERS',
  ],
})
