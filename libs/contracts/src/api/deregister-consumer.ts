import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success, TopicName } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import {
  CONSUMER_ERRORS,
  ConsumerId,
  consumerFields,
  consumerOf,
  EXAMPLE_CONSUMER,
} from './shared/consumer.js'
import { LeftBehind } from './shared/group.js'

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
  request: validated(
    {
      body: {
        ...consumerFields,
        discard_jobs: withDefault(
          BOOLEAN,
          false,
          'Deletes a replaced group even if it has jobs that no new group has taken over.',
        ),
      },
    },
    (values) => ({ ...consumerOf(values), discardsJobs: values.discard_jobs }),
  ),
  response: Success({ consumer_id: ConsumerId, topic: TopicName, left_behind: LeftBehind }),
  example: { body: EXAMPLE_CONSUMER },
  errors: [...CONSUMER_ERRORS, 'GROUP_NOT_EMPTY'],
})
