import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success, TopicName } from '../definition/response.js'
import { BOOLEAN, integer } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import {
  CONSUMER_ERRORS,
  ConsumerId,
  consumerFields,
  consumerOf,
  EXAMPLE_CONSUMER,
} from './shared/consumer.js'
import { LeftBehind } from './shared/group.js'
import { INACTIVE_MS_MAX } from './shared/health.js'

/** A waiting request is reported only every few seconds, so a shorter period could miss it. */
const INACTIVE_MS_MIN = 10_000

export const deregisterConsumer = defineOperation({
  method: 'POST',
  path: '/consumer/deregister',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Deregister a consumer',
  description:
    'Deletes a consumer with its positions and leases. Later requests with its id fail with `CONSUMER_NOT_FOUND`. The members of a group share its id, so a group that has running jobs or recent requests is not deleted, and the request fails with `GROUP_NOT_EMPTY`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        discard_jobs: withDefault(
          BOOLEAN,
          false,
          'Deletes a replaced group even if it has jobs that no new group has taken over.',
        ),
        force: withDefault(
          BOOLEAN,
          false,
          'Deletes a group even if it has active members. A new group with its name then needs a `start`.',
        ),
        inactive_ms: optional(
          integer({ min: INACTIVE_MS_MIN, max: INACTIVE_MS_MAX }),
          'How long a group must have had no request, in milliseconds. The default is the cluster setting `dead_after_ms.consumer`.',
        ),
      },
    },
    (values) => {
      const { discard_jobs: discardsJobs, force: isForced, inactive_ms: inactiveMs } = values
      if (isForced && inactiveMs !== undefined)
        throw invalidField('inactive_ms', 'cannot be combined with force')
      return { ...consumerOf(values), discardsJobs, isForced, inactiveMs }
    },
  ),
  response: Success({ consumer_id: ConsumerId, topic: TopicName, left_behind: LeftBehind }),
  example: { body: EXAMPLE_CONSUMER },
  errors: [...CONSUMER_ERRORS, 'GROUP_NOT_EMPTY'],
})
