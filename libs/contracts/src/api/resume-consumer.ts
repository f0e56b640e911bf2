import { defineOperation } from '../definition/operation.js'
import { CONSUMER_ERRORS, consumerInBody, EXAMPLE_CONSUMER, PauseResponse } from './shared/consumer.js'

export const resumeConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/resume',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Resume a consumer',
  description: 'Resumes delivering messages to a paused consumer.',
  request: consumerInBody,
  response: PauseResponse,
  example: { body: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
