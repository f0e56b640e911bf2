import { withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { jobOperation, mergedInput, OtherGroups } from './shared/job.js'
import { checkCursor } from './shared/job-cursor.js'
import { keyJobsFields, type KeyJobsRequest, NextStep } from './shared/key-jobs.js'
import { topicParams } from './shared/topic.js'

export interface CancelJobsRequest extends KeyJobsRequest {
  readonly includesDelayed: boolean
}

export const cancelJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/cancel-jobs',
  retry: 'idempotent',
  summary: 'Cancel the jobs of a key',
  description:
    'Cancels the delayed, waiting, retrying and active jobs that have a message key. Each request does a limited part of the work, so repeat it until the response has no `next`. Delayed jobs that match the filter of the group are cancelled for every group, which also needs the scope `publish`. Schedules continue.',
  request: validated(
    {
      params: topicParams,
      body: { ...keyJobsFields, delayed: withDefault(BOOLEAN, true, 'Whether to cancel delayed jobs too.') },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({ topic, group, key, after, delayed }): CancelJobsRequest => {
      checkCursor(after, 'partition', delayed ? 'delayed' : 'partition')
      return { topic, group, key, after, includesDelayed: delayed }
    },
  ),
  response: BareSuccess({
    cancelled: Count('Number of jobs that this request has cancelled.'),
    cancelling: Count('Number of active jobs whose workers are asked to stop. They can still complete.'),
    other_groups: OtherGroups,
    next: NextStep,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
  errors: [...jobOperation.errors, 'JOB_LIMIT'],
})
