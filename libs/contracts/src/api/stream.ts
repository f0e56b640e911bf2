import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Text } from '../definition/response.js'
import { integer } from '../definition/value-types.js'
import type { ConsumerRequest } from '../parsers/consumer-request.js'
import {
  CONSUMER_ERRORS,
  consumerFields,
  consumerOf,
  EXAMPLE_CONSUMER,
  memberField,
} from './shared/consumer.js'

export interface StreamRequest extends ConsumerRequest {
  /** Maximum number of unacknowledged messages that the client may hold. If absent, the read manager applies the default. */
  readonly messagesMax: number | undefined
  readonly member: string | undefined
}

export const UNSETTLED_MESSAGES = { min: 1, max: 1000, fallback: 10 } as const

export const stream = defineOperation({
  method: 'GET',
  path: '/consumer/stream',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  transport: 'stream',
  tag: 'Consumers',
  summary: 'Stream messages',
  description:
    'Pushes messages as they arrive, as server-sent events or over a WebSocket. The consumer must have `ack: manual` or `ack: each`.',
  headers: { 'Last-Event-ID': 'With `ack: manual`: resumes the stream after the event with this id.' },
  request: validated(
    {
      query: {
        ...consumerFields,
        max_messages: optional(
          integer(UNSETTLED_MESSAGES),
          `With \`ack: each\`: the maximum number of unacknowledged messages that the client holds at a time (prefetch). The default is ${UNSETTLED_MESSAGES.fallback}.`,
        ),
        member: memberField,
      },
    },
    (values): StreamRequest => ({
      ...consumerOf(values),
      messagesMax: values.max_messages,
      member: values.member,
    }),
  ),
  response: Text(
    'A stream of events. The data of a message event has the same fields as a consumed message. The event `ready` opens the stream, `skipped` reports messages that were deleted unread, and `expired` and `failure` say why the stream ends.',
  ),
  example: { query: EXAMPLE_CONSUMER },
  errors: [...CONSUMER_ERRORS, 'OFFSET_OUT_OF_RANGE'],
})
