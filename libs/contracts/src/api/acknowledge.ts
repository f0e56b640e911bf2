import Type from 'typebox'
import { optional, required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { Count, PartitionName, Success } from '../definition/response.js'
import { BOOLEAN, OFFSET, PARTITION } from '../definition/value-types.js'
import { parseAck, parseAckMessages } from '../parsers/ack-request.js'
import { BY_ACK_ID } from '../parsers/job-values.js'
import { Cursor } from './shared/consumer-lag.js'
import {
  ackIdsField,
  AlreadyFinished,
  consumerFields,
  EXAMPLE_CONSUMER,
  LEASE_ERRORS,
} from './shared/consumer.js'

const position = {
  ...consumerFields,
  partition: required(PARTITION, 'The partition of the message.'),
  offset: required(OFFSET, 'The offset of the last message that was processed.'),
}

const logEpoch = optional(
  OFFSET,
  'The `log_epoch` of all these messages. Their partition then reports the last of them as `last_acked` in its lag. The inbox uses it to detect a restored database.',
)

const mayWait = optional(
  BOOLEAN,
  "Allows a delay of up to 20 ms, so that the ack can share a disk write with the partition's next message. Set it only if the worker continues without waiting for the response.",
)

const discard = optional(
  BOOLEAN,
  'Discards the jobs that this ack completes, so that they are `unknown` at once. Their results are not stored, but a request that waits for such a job receives its result for up to a minute.',
)

const resultFields = {
  results: optional(
    BY_ACK_ID,
    'The result of each job by its ack id: any JSON of up to 64 KiB. A job with a larger one completes with a `result_error`.',
  ),
  result_errors: optional(
    BY_ACK_ID,
    'For jobs that completed without a usable result: the reason as a string, by ack id.',
  ),
}

export const acknowledge = defineOperation({
  method: 'POST',
  path: '/consumer/ack',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  tag: 'Consumers',
  summary: 'Acknowledge messages',
  description:
    'With `ack: manual`, acknowledges the message at an offset and all earlier messages of its partition, like committing an offset. With `ack: each`, acknowledges individual messages by their `ack_id`.',
  request: {
    bodies: [
      { title: 'By offset', fields: position },
      {
        title: 'By ack id',
        fields: {
          ...consumerFields,
          ack_ids: ackIdsField,
          log_epoch: logEpoch,
          may_wait: mayWait,
          discard,
          ...resultFields,
        },
      },
    ],
    // Acknowledging is a hot path, and has hand-written parsers.
    parse: ({ body }) => (hasAckIds(body) ? parseAckMessages(body) : parseAck(body)),
  },
  response: Type.Union([
    Success({ partition: PartitionName, cursor: Cursor }, 'By offset'),
    Success(
      {
        acknowledged: Count('Number of messages that were acknowledged.'),
        already_finished: AlreadyFinished,
        result_errors: Type.Optional(
          Type.Record(Type.String(), Type.String(), {
            description: 'Why results were not stored, by ack id.',
          }),
        ),
      },
      'By ack id',
    ),
  ]),
  example: { body: { ...EXAMPLE_CONSUMER, partition: 'orders.1', offset: 17 } },
  errors: [...LEASE_ERRORS, 'OFFSET_OUT_OF_RANGE'],
})

function hasAckIds(body: unknown): boolean {
  const { ack_ids: ids = null } = (body ?? {}) as Record<string, unknown>
  return ids !== null
}
