import { defineOperation } from '../definition/operation.js'
import { CONSUMER_ERRORS, consumerInBody, EXAMPLE_CONSUMER, PauseResponse } from './shared/consumer.js'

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
  response: PauseResponse,
  example: { body: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
