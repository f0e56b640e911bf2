import { defineOperation } from '../definition/operation.js'
import { Positive, Success, TopicName } from '../definition/response.js'
import { topicInBody } from './shared/topic.js'

export const registerProducer = defineOperation({
  method: 'POST',
  path: '/producer/register',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'registration',
  tag: 'Producers',
  summary: 'Register a producer',
  description: 'Returns a new producer id for a topic, and creates the topic if it does not exist.',
  request: topicInBody,
  response: Success({ producer_id: Positive('The id to send with publish requests.'), topic: TopicName }),
  example: { body: { topic_name: 'orders' } },
  errors: ['PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'],
})
