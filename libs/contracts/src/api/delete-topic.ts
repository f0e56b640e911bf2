import { defineOperation } from '../definition/operation.js'
import { Success, TopicName } from '../definition/response.js'
import { topicInPath } from './shared/topic.js'

export const deleteTopic = defineOperation({
  method: 'DELETE',
  path: '/topics/{topic}',
  servedBy: 'write-manager',
  scopes: ['admin:{topic}'],
  retry: 'client-only',
  tag: 'Topics',
  summary: 'Delete a topic',
  description: 'Deletes a topic with all its messages, producers and consumers.',
  request: topicInPath,
  response: Success({ topic: TopicName }),
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
