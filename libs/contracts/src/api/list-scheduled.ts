import type { ScheduledKey, TopicName } from '@sluice/domain'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Strict } from '../definition/response.js'
import { converted, matching } from '../definition/value-types.js'
import { SCHEDULE_ID } from '../parsers/delay.js'
import { NextPage, pageSizeField, scheduledMessage } from './shared/scheduled.js'
import { topicParams } from './shared/topic.js'

export interface ListScheduledRequest {
  readonly topic: TopicName
  readonly scheduleId: string | undefined
  /** The key of the last message of the previous page. */
  readonly after: ScheduledKey | undefined
  readonly countMax: number
}

const CURSOR = converted(
  matching(/^[0-9]{1,15}-[0-9]{1,15}$/, 'the value of `next` in the previous page'),
  (text): ScheduledKey => {
    const [dueAt, sequence] = text.split('-').map(Number)
    return [dueAt!, sequence!]
  },
)

export const listScheduled = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/scheduled',
  servedBy: 'write-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Delays and schedules',
  summary: 'List waiting messages',
  description:
    'Returns the delayed messages of a topic and the next tick of each of its schedules, earliest first.',
  request: validated(
    {
      params: topicParams,
      query: {
        schedule_id: optional(
          SCHEDULE_ID,
          'Returns only the delayed message with this name, if it is waiting.',
        ),
        after: optional(CURSOR, 'The value of `next` in the previous page.'),
        limit: pageSizeField,
      },
      input: (parts) => parts.query ?? {},
    },
    ({ topic, schedule_id, after, limit }): ListScheduledRequest => ({
      topic,
      scheduleId: schedule_id,
      after,
      countMax: limit,
    }),
  ),
  response: BareSuccess({
    count: Count('Number of waiting messages and schedules in the topic.'),
    messages: List(Strict(scheduledMessage), 'One page of the waiting messages.'),
    next: NextPage,
  }),
  example: { params: { topic: 'reminders' } },
  errors: ['TOPIC_NOT_FOUND'],
})
