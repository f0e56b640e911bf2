import { defineOperation } from '../definition/operation.js'
import { topicInPath, TopicResponse } from './shared/topic.js'

export const getTopic = defineOperation({
  method: 'GET',
  path: '/topics/{topic}',
  servedBy: 'write-manager',
  scopes: ['view', 'publish:{topic}', 'consume:{topic}'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'Get a topic',
  description: 'Returns the partitions and settings of one topic.',
  request: topicInPath,
  response: TopicResponse,
  example: { params: { topic: 'orders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
