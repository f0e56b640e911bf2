import type { TopicName } from '@sluice/domain'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Flag, Success } from '../definition/response.js'
import { BOOLEAN, choice, integer, NAME, OFFSET } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import {
  DEAD_LETTER_ERRORS,
  deadLetterParams,
  deadLetterPartitionField,
  type DeadLetterPosition,
  DeadLetterTopic,
  RemainingCount,
} from './shared/dead-letter.js'

export interface RedriveRequest {
  readonly topic: TopicName
  /**
   * `group` redelivers only to the group that failed, and `topic` republishes to the original topic. The default is
   * `group`.
   */
  readonly to: 'group' | 'topic' | undefined
  /** If absent, all dead letters are redriven, the oldest first. */
  readonly only: DeadLetterPosition | undefined
  /** If present, the dead letters of other groups stay where they are. */
  readonly group: string | undefined
  readonly isDryRun: boolean
  readonly messagesMax: number
  /** Dead letters per second. If absent, there is no limit. */
  readonly rate: number | undefined
}

export const redrive = defineOperation({
  method: 'POST',
  path: '/topics/{topic}/redrive',
  servedBy: 'read-manager',
  scopes: ['admin:{topic}'],
  retry: 'none',
  tag: 'Dead letters',
  summary: 'Redrive dead letters',
  description: 'Redelivers dead letters, the oldest first, and removes them from the dead-letter topic.',
  request: validated(
    {
      params: deadLetterParams,
      body: {
        to: optional(
          choice(['group', 'topic']),
          '`group` redelivers each message only to the group that failed to process it. `topic` republishes it to its original topic, so every group receives it. The default is `group`, or `topic` in a cluster whose upgrade is not finished.',
        ),
        group: optional(
          NAME,
          'Redrives only the dead letters of this group, including those that it has taken over. The others keep their offsets, and count in `left`.',
        ),
        partition: deadLetterPartitionField,
        offset: optional(OFFSET, 'Redrives only the dead letter at this offset.'),
        dry_run: withDefault(BOOLEAN, false, 'Reports what would be redriven without changing anything.'),
        max_messages: withDefault(
          integer({ min: 1, max: 10_000 }),
          1000,
          'Maximum number of messages to redrive.',
        ),
        rate: optional(
          integer({ min: 1, max: 10_000 }),
          'Maximum throughput in msg/s. By default there is no limit.',
        ),
      },
      input: ({ body }) => body ?? {},
      isBulk: true,
    },
    ({ topic, to, group, partition, offset, dry_run, max_messages, rate }): RedriveRequest => {
      if (partition !== undefined && offset === undefined)
        throw invalidField(
          'offset',
          `is missing; give the offset of the dead letter in ${topic}, or omit partition`,
        )
      const only = offset === undefined ? undefined : { partition: partition?.numberIn(topic), offset }
      return { topic, to, group, only, isDryRun: dry_run, messagesMax: max_messages, rate }
    },
  ),
  response: Success({
    topic: DeadLetterTopic,
    dry_run: Flag('Whether this was a dry run.'),
    moved: Count('Number of messages that were redriven, or would be in a dry run.'),
    republished: Count(
      'How many of the redriven messages were republished to their topic instead of redelivered to one group.',
    ),
    skipped: Count('Number of messages that cannot be redriven and stay in the dead-letter topic.'),
    left: RemainingCount,
  }),
  example: { params: { topic: 'orders.dead' }, body: { dry_run: true } },
  errors: [...DEAD_LETTER_ERRORS, 'CONSUMER_NOT_FOUND', 'GROUP_NOT_FOUND', 'GROUP_MISMATCH'],
})
