import { optional, required, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, List } from '../definition/response.js'
import { choice, converted, integer, matching } from '../definition/value-types.js'
import { Job, type JobGroup, jobGroupField, jobOperation } from './shared/job.js'
import { NextPage } from './shared/scheduled.js'
import { topicParams } from './shared/topic.js'

export interface JobListRequest extends JobGroup {
  readonly state: 'active' | 'retrying' | 'failed'
  /** The position at which the page starts. */
  readonly from: { readonly partition: number; readonly offset: number }
  readonly countMax: number
}

const CURSOR = converted(
  matching(/^[0-9]{1,9}-[0-9]{1,15}$/, 'the value of `next` in the previous page'),
  (text): JobListRequest['from'] => {
    const [partition, offset] = text.split('-').map(Number)
    return { partition: partition!, offset: offset! }
  },
)

export const listJobs = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/jobs',
  retry: 'idempotent',
  summary: 'List jobs',
  description: "Returns a group's active, retrying or failed jobs, ordered by partition and offset.",
  request: validated(
    {
      params: topicParams,
      query: {
        group: jobGroupField,
        state: required(choice(['active', 'retrying', 'failed']), '`active` includes `cancelling`.'),
        after: optional(CURSOR, 'The value of `next` in the previous page.'),
        limit: withDefault(integer({ min: 1, max: 1000 }), 100, 'Maximum number of jobs to return.'),
      },
      input: ({ query }) => query ?? {},
    },
    ({ topic, group, state, after, limit }): JobListRequest => ({
      topic,
      group,
      state,
      from: after ?? { partition: 1, offset: 0 },
      countMax: limit,
    }),
  ),
  response: BareSuccess({ jobs: List(Job, 'One page of the jobs.'), next: NextPage }),
  example: { params: { topic: 'orders' }, query: { state: 'failed' } },
})
