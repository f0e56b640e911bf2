import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count } from '../definition/response.js'
import { RETRIED_STATES } from './retry-job.js'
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
import { topicParams } from './shared/topic.js'

export type RetryJobsRequest = BulkJobsRequest<(typeof RETRIED_STATES)[number]>

export const retryJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/retry-jobs',
  retry: 'none',
  summary: 'Retry many jobs',
  description:
    'Retries all retrying and failed jobs of a group, or those that match a search, with the effect and the scopes of retrying each one. Each request does a limited part of the work, so repeat it until the response has no `next`. After an error, send the same request again. That retries no job twice.',
  request: validated(
    {
      params: topicParams,
      body: { ...bulkJobsFields, states: statesField(RETRIED_STATES) },
      input: ({ body, query }) => bulkInput(query, body),
    },
    (values): RetryJobsRequest => toBulkRequest(values, RETRIED_STATES),
  ),
  response: BareSuccess({
    retried: Count(
      'Number of jobs that this request has retried, including any earlier attempt with the same `after`.',
    ),
    skipped: Count(
      'Number of failed jobs whose message was deleted, so that their key is not known and they cannot be retried. Redrive their dead letters. Also counts the jobs that a replacement with a narrower filter has left behind.',
    ),
    expired: Type.Optional(
      Count(
        'Only in a dry run, and absent if 0: how many of the counted jobs are past their deadline, which a retry ignores.',
      ),
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
  errors: [...jobOperation.errors, 'OFFSET_OUT_OF_RANGE', 'JOB_LIMIT'],
})
