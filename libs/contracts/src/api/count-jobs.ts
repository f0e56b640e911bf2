import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, Strict } from '../definition/response.js'
import { type JobGroup, jobGroupField, jobOperation } from './shared/job.js'
import { topicParams } from './shared/topic.js'

const StateCount = Strict(
  {
    count: Count('Number of jobs in the state.'),
    accuracy: Type.Enum(['exact', 'at_least', 'estimate'], {
      description:
        '`at_least` if there are too many stored outcomes to count, or too many messages to compare with a filter. `estimate` if the count is derived from offsets that may have no message, as with compaction or `retention_acked_ms`, and for delayed jobs while they keep becoming due. Finished jobs are also counted inexactly until a replaced group is deleted.',
    }),
  },
  { title: 'JobCount' },
)

export const countJobs = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/job-counts',
  retry: 'idempotent',
  summary: 'Count jobs',
  description: "Returns the number of a group's jobs in each state. `active` includes `cancelling`.",
  request: validated(
    { params: topicParams, query: { group: jobGroupField }, input: ({ query }) => query ?? {} },
    ({ topic, group }): JobGroup => ({ topic, group }),
  ),
  response: BareSuccess({
    delayed: StateCount,
    waiting: StateCount,
    active: StateCount,
    retrying: StateCount,
    completed: StateCount,
    failed: StateCount,
    cancelled: StateCount,
  }),
  example: { params: { topic: 'orders' } },
})
