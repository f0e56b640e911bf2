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
import { topicParams } from './shared/topic.js'

const STATES = ['failed'] as const

export interface DiscardJobsRequest extends BulkJobsRequest<(typeof STATES)[number]> {
  /** A cursor has a hash of the request, so this keeps a retry's cursor from resuming a discard. */
  readonly isDiscard: true
}

export const discardJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/discard-jobs',
  retry: 'idempotent',
  summary: 'Discard many failed jobs',
  description:
    'Discards all failed jobs of a group, or those that match a search, with the effect and the scopes of discarding each one. Each request does a limited part of the work, so repeat it until the response has no `next`. After an error, send the same request again.',
  request: validated(
    {
      params: topicParams,
      body: { ...bulkJobsFields, states: statesField(STATES) },
      input: ({ body, query }) => bulkInput(query, body),
    },
    (values): DiscardJobsRequest => ({ ...toBulkRequest(values, STATES), isKeyOnly: false, isDiscard: true }),
  ),
  response: BareSuccess({
    discarded: Count(
      'Number of jobs that this request has discarded, including any earlier attempt with the same `after`.',
    ),
    skipped: Count(
      'Number of jobs that are still failed: their message was deleted, so that only `all` selects them; their dead letter has not been stored yet; a redrive has begun to republish it; or it belongs to another group after a split.',
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
})
