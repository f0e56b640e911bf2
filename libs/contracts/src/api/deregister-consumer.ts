import { defineOperation } from '../definition/operation.js'
import { Success, TopicName } from '../definition/response.js'
import { CONSUMER_ERRORS, ConsumerId, consumerInBody, EXAMPLE_CONSUMER } from './shared/consumer.js'

export const deregisterConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/deregister',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Deregister a consumer',
  description:
    'Deletes a consumer with its positions and leases. Later requests with its id fail with `CONSUMER_NOT_FOUND`.',
  request: consumerInBody,
  response: Success({ consumer_id: ConsumerId, topic: TopicName }),
  example: { body: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
