import type { DeliveredMessage } from '../ack-id.js'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Success } from '../definition/response.js'
import type { SettleMessagesRequest } from '../parsers/ack-request.js'
import { BY_ACK_ID, parseProgress } from '../parsers/job-values.js'
import { LEASE_DURATION } from './shared/consumer-settings.js'
import {
  ackIdsField,
  consumerFields,
  consumerOf,
  EXAMPLE_LEASES,
  LEASE_ERRORS,
  memberField,
} from './shared/consumer.js'

export interface ExtendRequest extends SettleMessagesRequest {
  /** Counted from now. If absent, the consumer's setting applies. */
  readonly leaseMs: number | undefined
  readonly member: string | undefined
  /** As JSON. */
  readonly progress?: ReadonlyMap<DeliveredMessage, string>
}

export const extend = defineOperation({
  method: 'POST',
  path: '/consumer/extend',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  tag: 'Consumers',
  summary: 'Extend leases',
  description:
    'With `ack: each`: extends the leases of messages that a worker is still processing, so that they are not redelivered. Fails with `LEASE_EXPIRED` for messages that the worker no longer holds, including those that it or another worker has finished. It also fails for cancelled jobs, which the error lists in `cancelled` too. Their leases are extended, so that they hold their keys until the worker has stopped and released them.',
  request: validated(
    {
      body: {
        ...consumerFields,
        ack_ids: ackIdsField,
        lease_ms: optional(
          LEASE_DURATION,
          "The new duration of the leases in milliseconds, counted from now. The default is the consumer's `lease_ms`.",
        ),
        member: memberField,
        progress: optional(
          BY_ACK_ID,
          'The progress of each job by its ack id: any JSON of up to 1 KiB. A request with progress never shortens a lease.',
        ),
      },
    },
    (values, input): ExtendRequest => ({
      ...consumerOf(values),
      messages: values.ack_ids,
      leaseMs: values.lease_ms,
      member: values.member,
      ...(values.progress !== undefined && { progress: parseProgress(input, values.ack_ids) }),
    }),
  ),
  response: Success({ extended: Count('Number of leases that were extended.') }),
  example: { body: { ...EXAMPLE_LEASES, lease_ms: 60_000 } },
  errors: LEASE_ERRORS,
})
