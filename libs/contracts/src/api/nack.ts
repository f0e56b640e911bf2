import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Success, Text } from '../definition/response.js'
import { BOOLEAN, STRING } from '../definition/value-types.js'
import type { SettleMessagesRequest } from '../parsers/ack-request.js'
import { RETRY_DELAY } from './shared/consumer-settings.js'
import {
  ackIdsField,
  AlreadyFinished,
  consumerFields,
  consumerOf,
  EXAMPLE_LEASES,
  LEASE_ERRORS,
} from './shared/consumer.js'

export interface NackRequest extends SettleMessagesRequest {
  /** If absent, the consumer's retry settings apply. */
  readonly delayMs: number | undefined
  /** Stored with each message. */
  readonly error: string
  /** Kept only for the final attempt, and for a job with a deadline. */
  readonly stack: string
  /** Dead-letters the messages without another attempt. */
  readonly isDeadLetter: boolean
}

const ERROR_LENGTH_MAX = 200
const STACK_LENGTH_MAX = 4000

export const nack = defineOperation({
  method: 'POST',
  path: '/consumer/nack',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  tag: 'Consumers',
  summary: 'Nack messages',
  description:
    'With `ack: each`: reports that processing failed. The messages are redelivered after the retry delay, or move to the dead-letter topic if this was their final attempt. Their jobs are then `failed` by the time of the response.',
  request: validated(
    {
      body: {
        ...consumerFields,
        ack_ids: ackIdsField,
        delay_ms: optional(
          RETRY_DELAY,
          "Delay before the messages are redelivered, in milliseconds. By default the consumer's retry settings apply.",
        ),
        error: optional(
          STRING,
          `Why processing failed. The first ${ERROR_LENGTH_MAX} characters are stored with the message.`,
        ),
        stack: optional(
          STRING,
          `A stack trace. If the message becomes a dead letter, it carries the first ${STACK_LENGTH_MAX} characters.`,
        ),
        dead_letter: withDefault(
          BOOLEAN,
          false,
          'Moves the messages to the dead-letter topic without another attempt.',
        ),
      },
    },
    (values): NackRequest => ({
      ...consumerOf(values),
      messages: values.ack_ids,
      delayMs: values.delay_ms,
      error: truncated(values.error ?? '', ERROR_LENGTH_MAX),
      stack: truncated(values.stack ?? '', STACK_LENGTH_MAX),
      isDeadLetter: values.dead_letter,
    }),
  ),
  response: Success({
    returned: Count('Number of messages that were nacked.'),
    already_finished: AlreadyFinished,
    final: Type.Optional(
      Type.Array(Text('An ack id.'), {
        description:
          'The messages that get no further attempt, if there are any: this was their last one, or the retry would begin after their deadline.',
      }),
    ),
  }),
  example: { body: { ...EXAMPLE_LEASES, delay_ms: 5000, error: 'the printer is out of paper' } },
  errors: LEASE_ERRORS,
})

function truncated(text: string, lengthMax: number): string {
  const cut = text.slice(0, lengthMax)
  return /[\uD800-\uDBFF]$/.test(cut) ? cut.slice(0, -1) : cut
}
