import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { List, Success } from '../definition/response.js'
import { CONSUMER_ERRORS, consumerInBody, EXAMPLE_CONSUMER, pauseFields } from './shared/consumer.js'
import { GroupName } from './shared/group.js'

export const resumeConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/resume',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Resume a consumer',
  description:
    'Resumes delivering messages to a paused consumer. Resuming a replaced group undoes its replacement.',
  request: consumerInBody,
  response: Success({
    ...pauseFields,
    was_replaced_by: Type.Optional(
      List(
        GroupName,
        'Present if the request undid a replacement: the groups that had replaced this one. Empty if the replacement was in progress.',
      ),
    ),
  }),
  example: { body: EXAMPLE_CONSUMER },
  errors: CONSUMER_ERRORS,
})
