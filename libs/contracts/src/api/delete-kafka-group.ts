import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Success, TopicName } from '../definition/response.js'
import { GroupName, optionalTopicName } from './shared/group.js'
import { kafkaGroupParams } from './shared/kafka-group.js'

export const deleteKafkaGroup = defineOperation({
  method: 'DELETE',
  path: '/kafka-groups/{group}',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}', 'admin:*'],
  retry: 'client-only',
  tag: 'Consumer groups',
  summary: 'Delete a Kafka group',
  description:
    'Deletes a Kafka group that has no members, or only its offsets in one topic that no member subscribes to. A Sluice group with the same name is not affected.',
  request: validated(
    {
      params: kafkaGroupParams,
      query: { topic_name: optionalTopicName },
      // Ignoring a topic in the body would delete more than the client asked for.
      input: ({ body, query }) => ({ ...(body as object), ...(query as object) }),
    },
    ({ group, topic_name }): { readonly group: string; readonly topic: string | undefined } => ({
      group,
      topic: topic_name?.topic,
    }),
  ),
  response: Success({ group: GroupName, topics: List(TopicName, 'The topics whose offsets were deleted.') }),
  example: { params: { group: 'billing' } },
  errors: ['GROUP_NOT_FOUND', 'GROUP_NOT_EMPTY'],
})
