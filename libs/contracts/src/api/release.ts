import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Success } from '../definition/response.js'
import type { SettleMessagesRequest } from '../parsers/ack-request.js'
import { ackIdsField, consumerFields, consumerOf, EXAMPLE_LEASES, LEASE_ERRORS } from './shared/consumer.js'

export const release = defineOperation({
  method: 'POST',
  path: '/consumer/release',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumers',
  summary: 'Release messages',
  description:
    'With `ack: each`: requeues messages that the worker did not attempt to process. They can be redelivered immediately, and the delivery does not count towards `max_deliveries`.',
  request: validated(
    { body: { ...consumerFields, ack_ids: ackIdsField } },
    (values): SettleMessagesRequest => ({ ...consumerOf(values), messages: values.ack_ids }),
  ),
  response: Success({ released: Count('Number of messages that were released.') }),
  example: { body: EXAMPLE_LEASES },
  errors: LEASE_ERRORS,
})
