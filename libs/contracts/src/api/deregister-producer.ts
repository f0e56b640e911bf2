import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Positive, Success, TopicName } from '../definition/response.js'
import { EXAMPLE_PRODUCER, PRODUCER_ERRORS, producerFields } from './shared/producer.js'

export const deregisterProducer = defineOperation({
  method: 'POST',
  path: '/producer/deregister',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'idempotent',
  tag: 'Producers',
  summary: 'Deregister a producer',
  description: 'Deletes a producer id. The messages that the producer published stay in the topic.',
  request: validated({ body: producerFields }, ({ producer_id, topic_name }) => ({
    producerId: producer_id,
    topic: topic_name.topic,
  })),
  response: Success({ producer_id: Positive('Id of the producer.'), topic: TopicName }),
  example: { body: EXAMPLE_PRODUCER },
  errors: PRODUCER_ERRORS,
})
