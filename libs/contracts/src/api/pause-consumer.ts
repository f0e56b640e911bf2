import { defineOperation } from '../definition/operation.js'
import { Success } from '../definition/response.js'
import { CONSUMER_ERRORS, consumerInBody, EXAMPLE_CONSUMER, pauseFields } from './shared/consumer.js'

export const pauseConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/pause',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Pause a consumer',
  description:
    'Stops delivering messages to a consumer until it is resumed. Acknowledgements and seeks still work.',
  request: consumerInBody,
  response: Success(pauseFields),
  example: { body: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
