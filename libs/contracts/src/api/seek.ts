import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, PartitionName, Strict, Success } from '../definition/response.js'
import { OFFSET, PARTITION } from '../definition/value-types.js'
import type { ConsumerRequest } from '../parsers/consumer-request.js'
import { invalidField } from '../request-fields.js'
import { Cursor } from './shared/consumer-lag.js'
import {
  CONSUMER_ERRORS,
  consumerFields,
  consumerOf,
  type ConsumerStart,
  EXAMPLE_CONSUMER,
  START,
} from './shared/consumer.js'

export interface SeekRequest extends ConsumerRequest {
  /** The number of the partition to seek in. If absent, the seek applies to every partition. */
  readonly partition: number | undefined
  readonly target: ConsumerStart | { readonly kind: 'offset'; readonly offset: number }
}

export const seek = defineOperation({
  method: 'POST',
  path: '/consumer/seek',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'none',
  tag: 'Consumers',
  summary: 'Seek a consumer',
  description:
    'Moves the position of a consumer, to replay or skip messages. Give either `partition` and `offset`, or `to`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        partition: optional(PARTITION, 'The partition to seek in. With `to`, the default is all partitions.'),
        offset: optional(OFFSET, 'The offset of the next message to deliver. Needs `partition`.'),
        to: optional(
          START,
          'Seeks to the oldest message, to after the newest message, or to the first message with this timestamp or a later one.',
        ),
      },
    },
    (values): SeekRequest => {
      const call = consumerOf(values)
      const partition = values.partition?.numberIn(call.topic)
      const { offset, to } = values
      if (offset === undefined) {
        if (to === undefined)
          throw invalidField('offset', 'is missing; give either partition and offset, or to')
        return { ...call, partition, target: to }
      }
      if (to !== undefined) throw invalidField('to', 'cannot be combined with offset')
      if (partition === undefined)
        throw invalidField('partition', 'is missing, but offset needs it because offsets are per partition')
      return { ...call, partition, target: { kind: 'offset', offset } }
    },
  ),
  response: Success({
    partitions: List(
      Strict({ partition: PartitionName, cursor: Cursor }),
      'The new position in each affected partition.',
    ),
  }),
  example: { body: { ...EXAMPLE_CONSUMER, to: '2026-02-28T09:30:00Z' } },
  errors: [...CONSUMER_ERRORS, 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
})
