import Type from 'typebox'
import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Success } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import {
  CONSUMER_ERRORS,
  consumerFields,
  consumerOf,
  EXAMPLE_CONSUMER,
  pauseFields,
} from './shared/consumer.js'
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
    'Resumes delivering messages to a paused consumer. Resuming a replaced group undoes its replacement, unless you set `keep_replacement`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        keep_replacement: withDefault(
          BOOLEAN,
          false,
          'Leaves the group paused if another group has replaced it, or is doing so.',
        ),
      },
    },
    (values) => ({ ...consumerOf(values), keepsReplacement: values.keep_replacement }),
  ),
  response: Success({
    ...pauseFields,
    replaced_by: Type.Optional(
      List(
        GroupName,
        'Present if the group stays paused: the groups that have replaced it. Empty if the replacement is in progress.',
      ),
    ),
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
