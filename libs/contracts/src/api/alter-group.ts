import { BrokerError, type GroupSettingsChange, type TopicName } from '@sluice/domain'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { groupSettingFields, settingsChangeOf } from './shared/consumer-settings.js'
import { groupInTopic, GroupName, groupParams, optionalTopicName } from './shared/group.js'
import { RETENTION_KEPT_LONGER, Warnings } from './shared/warnings.js'

export interface AlterGroupRequest {
  readonly groupName: string
  /** If absent, the settings change in every topic that the group consumes. */
  readonly topic: TopicName | undefined
  readonly settings: GroupSettingsChange
}

export const alterGroup = defineOperation({
  method: 'PATCH',
  path: '/groups/{group}',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}', 'admin:*'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'Change a consumer group',
  description:
    'Changes the settings of a consumer group for all its members. Omitted settings keep their current values, and the group keeps its position.',
  request: validated(
    { params: groupParams, body: { topic_name: optionalTopicName, ...groupSettingFields } },
    (values): AlterGroupRequest => {
      const settings = settingsChangeOf(values)
      if (Object.values(settings).every((value) => value === undefined))
        throw new BrokerError(
          'INVALID_REQUEST',
          `the request changes nothing; set one of ${Object.keys(groupSettingFields).join(', ')}`,
        )
      return { groupName: values.group, topic: values.topic_name?.topic, settings }
    },
  ),
  response: Success({
    group: GroupName,
    topics: List(Strict(groupInTopic), 'The new settings in each affected topic.'),
    warnings: Warnings(RETENTION_KEPT_LONGER, "Warnings about the group's retentions."),
  }),
  example: { params: { group: 'billing' }, body: { topic_name: 'orders', max_deliveries: 10 } },
  errors: ['GROUP_NOT_FOUND', 'GROUP_MISMATCH', 'CONSUMER_NOT_FOUND'],
})
