import type { TopicName } from '@sluice/domain'
import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List } from '../definition/response.js'
import { groupInTopic, GroupName, groupParams } from './shared/group.js'
import { topicParams } from './shared/topic.js'

export const getTopicGroup = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/groups/{group}',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}', 'view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: "Get one of a topic's groups",
  description:
    'Returns the consumer id and the settings of a consumer group in one topic, and whether it is paused. It does not join the group.',
  request: validated(
    { params: { ...topicParams, ...groupParams } },
    ({ topic, group }): { readonly topic: TopicName; readonly groupName: string } => ({
      topic,
      groupName: group,
    }),
  ),
  response: BareSuccess({
    group: GroupName,
    ...groupInTopic,
    unset_settings: Type.Optional(
      List(
        Type.String(),
        'The settings that no request has passed, which `if_missing` can change. Absent if the group has no such record.',
      ),
    ),
    dead_letter_topic_users: Count(
      "Number of consumers that have this group's dead-letter topic, including the group itself.",
    ),
  }),
  example: { params: { topic: 'orders', group: 'billing' } },
  errors: ['TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND'],
})
