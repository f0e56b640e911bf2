import type { PriorityRange } from '@sluice/domain'
import Type from 'typebox'
import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Strict } from '../definition/response.js'
import { type JobGroup, jobGroupField, jobOperation } from './shared/job.js'
import { PRIORITY_RANGES } from './shared/priority-range.js'
import { topicParams } from './shared/topic.js'

const countFields = {
  count: Count('Number of jobs in the state.'),
  accuracy: Type.Enum(['exact', 'at_least', 'estimate'], {
    description:
      '`at_least` is a lower bound, and an `estimate` can be too high or too low. A count can be inexact with a filter, a replaced group, open or aborted transactions, or delayed jobs that keep becoming due. It can also be while a leader indexes its jobs, or beyond a limit.',
  }),
}

const StateCount = Strict(countFields, { title: 'JobCount' })

export const countJobs = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/job-counts',
  retry: 'idempotent',
  summary: 'Count jobs',
  description: "Returns the number of a group's jobs in each state. `active` includes `cancelling`.",
  request: validated(
    {
      params: topicParams,
      query: {
        group: jobGroupField,
        priorities: optional(
          PRIORITY_RANGES,
          'Up to 200 priorities or ranges to count, such as `0,-10..-1`. It needs a group with `order: any`.',
        ),
      },
      input: ({ query }) => query ?? {},
    },
    ({
      topic,
      group,
      priorities,
    }): JobGroup & { readonly priorities: readonly PriorityRange[] | undefined } => ({
      topic,
      group,
      priorities,
    }),
  ),
  response: BareSuccess({
    delayed: StateCount,
    waiting: StateCount,
    active: StateCount,
    retrying: Strict(
      {
        ...countFields,
        due: Count('Number of these jobs whose backoff has ended, so that they wait for a worker.'),
      },
      { title: 'RetryingJobCount' },
    ),
    completed: StateCount,
    failed: StateCount,
    cancelled: StateCount,
    priorities: Type.Optional(
      List(
        StateCount,
        'For each entry of `priorities`: the jobs that could start now, because they are waiting, or their backoff has ended.',
      ),
    ),
  }),
  example: { params: { topic: 'orders' } },
})
