import type { TopicName } from '@sluice/domain'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, List, Strict } from '../definition/response.js'
import { SCHEDULE_ID } from '../parsers/delay.js'
import { invalidField } from '../request-fields.js'
import { NextPage, pageSizeField, scheduledMessage } from './shared/scheduled.js'
import { topicParams } from './shared/topic.js'

export interface ListSchedulesRequest {
  readonly topic: TopicName
  readonly scheduleId: string | undefined
  /** The id of the last schedule of the previous page. */
  readonly after: string | undefined
  readonly countMax: number
}

export const listSchedules = defineOperation({
  method: 'GET',
  path: '/topics/{topic}/schedules',
  servedBy: 'write-manager',
  scopes: ['consume:{topic}', 'publish:{topic}'],
  retry: 'idempotent',
  tag: 'Delays and schedules',
  summary: 'List schedules',
  description: 'Returns the recurring schedules of a topic, ordered by id.',
  request: validated(
    {
      params: topicParams,
      query: {
        schedule_id: optional(SCHEDULE_ID, 'Returns only the schedule with this id, if it exists.'),
        after: optional(SCHEDULE_ID, 'The value of `next` in the previous page.'),
        limit: pageSizeField,
      },
      input: (parts) => parts.query ?? {},
    },
    ({ topic, schedule_id, after, limit }): ListSchedulesRequest => {
      if (schedule_id !== undefined && after !== undefined)
        throw invalidField('after', 'cannot be combined with schedule_id')
      return { topic, scheduleId: schedule_id, after, countMax: limit }
    },
  ),
  response: BareSuccess({
    schedules: List(Strict(scheduledMessage), 'One page of the schedules. `deliver_at` is the next tick.'),
    next: NextPage,
  }),
  example: { params: { topic: 'reports' } },
  errors: ['TOPIC_NOT_FOUND'],
})
