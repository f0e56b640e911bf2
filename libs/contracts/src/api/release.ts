import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Success } from '../definition/response.js'
import type { SettleMessagesRequest } from '../parsers/ack-request.js'
import { RETRY_DELAY } from './shared/consumer-settings.js'
import { ackIdsField, consumerFields, consumerOf, EXAMPLE_LEASES, LEASE_ERRORS } from './shared/consumer.js'

export interface ReleaseMessagesRequest extends SettleMessagesRequest {
  readonly delayMs: number
}

export const release = defineOperation({
  method: 'POST',
  path: '/consumer/release',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  tag: 'Consumers',
  summary: 'Release messages',
  description:
    'With `ack: each`: requeues messages that the worker did not process, or postpones them by `delay_ms`. The delivery does not count towards `max_deliveries`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        ack_ids: ackIdsField,
        delay_ms: withDefault(RETRY_DELAY, 0, 'Delay before the messages are redelivered, in milliseconds.'),
      },
    },
    (values): ReleaseMessagesRequest => ({
      ...consumerOf(values),
      messages: values.ack_ids,
      delayMs: values.delay_ms,
    }),
  ),
  response: Success({ released: Count('Number of messages that were released.') }),
  example: { body: EXAMPLE_LEASES },
  errors: LEASE_ERRORS,
})
