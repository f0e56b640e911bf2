import Type from 'typebox'
import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Success } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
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
    'Resumes delivering messages to a paused consumer. For a replaced group, the request fails with `GROUP_MISMATCH`, unless it has `force` or `keep_replacement`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        keep_replacement: withDefault(
          BOOLEAN,
          false,
          'Leaves the group paused if another group has replaced it, or is doing so.',
        ),
        force: withDefault(
          BOOLEAN,
          false,
          'Undoes the replacement of the group, so that both groups run the jobs since the replacement.',
        ),
      },
    },
    (values) => {
      const { keep_replacement: keepsReplacement, force: isForced } = values
      if (keepsReplacement && isForced)
        throw invalidField('force', 'cannot be combined with keep_replacement')
      return { ...consumerOf(values), keepsReplacement, isForced }
    },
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
  errors: [...CONSUMER_ERRORS, 'GROUP_MISMATCH'],
})
