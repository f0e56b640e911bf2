import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import type { ConsumerRequest } from '../parsers/consumer-request.js'
import { CONSUMER_ERRORS, consumerFields, consumerOf, EXAMPLE_CONSUMER } from './shared/consumer.js'
import { seekFields, type SeekPlace, seekPlaceOf, SeekResponse } from './shared/seek.js'

type SeekRequest = ConsumerRequest & SeekPlace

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
  request: validated({ body: { ...consumerFields, ...seekFields } }, (values): SeekRequest => {
    const call = consumerOf(values)
    return { ...call, ...seekPlaceOf(call.topic, values) }
  }),
  response: SeekResponse,
  example: { body: { ...EXAMPLE_CONSUMER, to: '2026-02-28T09:30:00Z' } },
  errors: [...CONSUMER_ERRORS, 'PARTITION_NOT_FOUND', 'OFFSET_OUT_OF_RANGE'],
})
