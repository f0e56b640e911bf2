import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count } from '../definition/response.js'
import { jobOperation } from './shared/job.js'
import {
  bulkInput,
  bulkJobsFields,
  type BulkJobsRequest,
  DryRun,
  stepFields,
  statesField,
  toBulkRequest,
} from './shared/bulk-jobs.js'
import { moveForAllField } from './shared/job-move.js'
import { topicParams } from './shared/topic.js'

const STATES = ['delayed', 'retrying'] as const

export interface PromoteJobsRequest extends BulkJobsRequest<(typeof STATES)[number]> {
  /** A cursor has a hash of the request, so this keeps another operation's cursor from resuming a promotion. */
  readonly isPromotion: true
}

export const promoteJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/promote-jobs',
  retry: 'idempotent',
  summary: 'Run many delayed jobs now',
  description:
    'Ends the backoff of all retrying jobs of a group, or of those that match a search, and then makes the delayed ones due in their due order. A delayed job also needs the scope `publish`. Deadlines still apply, and jobs that are published after the first request are left alone. Each request does a limited part of the work, so repeat it until the response has no `next`.',
  request: validated(
    {
      params: topicParams,
      body: { ...bulkJobsFields, states: statesField(STATES), for_all_groups: moveForAllField },
      input: ({ body, query }) => bulkInput(query, body),
    },
    (values): PromoteJobsRequest => ({
      ...toBulkRequest(values, STATES),
      givenForAllGroups: values.for_all_groups,
      isPromotion: true,
    }),
  ),
  response: BareSuccess({
    promoted: Count(
      'Number of jobs that this request has promoted, including any earlier attempt with the same `after`.',
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
  errors: [...jobOperation.errors, 'JOB_SHARED'],
})
