import type { TopicName } from '@sluice/domain'
import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success } from '../definition/response.js'
import { OFFSET } from '../definition/value-types.js'
import {
  DEAD_LETTER_ERRORS,
  deadLetterParams,
  deadLetterPartitionField,
  type DeadLetterPosition,
  DeadLetterTopic,
  RemainingCount,
} from './shared/dead-letter.js'

export interface DiscardRequest extends DeadLetterPosition {
  readonly topic: TopicName
}

export const discard = defineOperation({
  method: 'POST',
  path: '/topics/{topic}/discard',
  servedBy: 'read-manager',
  scopes: ['admin:{topic}'],
  retry: 'none',
  tag: 'Dead letters',
  summary: 'Discard a dead letter',
  description:
    'Removes one message from a dead-letter topic. If the dead letter blocks its key or partition, delivery resumes there.',
  request: validated(
    {
      params: deadLetterParams,
      body: {
        partition: deadLetterPartitionField,
        offset: required(OFFSET, 'Offset of the dead letter in the dead-letter topic.'),
      },
    },
    ({ topic, partition, offset }): DiscardRequest => ({
      topic,
      partition: partition?.numberIn(topic),
      offset,
    }),
  ),
  response: Success({ topic: DeadLetterTopic, left: RemainingCount }),
  example: { params: { topic: 'orders.dead' }, body: { partition: 1, offset: 0 } },
  errors: DEAD_LETTER_ERRORS,
})
