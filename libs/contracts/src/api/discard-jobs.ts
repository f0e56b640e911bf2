import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Strict } from '../definition/response.js'
import { BOOLEAN, choice, integer } from '../definition/value-types.js'
import { DISCARDED_STATES, type DiscardedState, discardedStatesField } from './discard-job.js'
import { Job, jobOperation } from './shared/job.js'
import {
  bulkInput,
  bulkJobsFields,
  type BulkJobsRequest,
  DryRun,
  LIMIT_MAX,
  stepFields,
  toBulkRequest,
} from './shared/bulk-jobs.js'
import { topicParams } from './shared/topic.js'

export interface DiscardJobsRequest extends BulkJobsRequest<DiscardedState> {
  /** A cursor has a hash of the request, so this keeps a retry's cursor from resuming a discard. */
  readonly isDiscard: true
  /** Present if the request has any option of the feature `completedDiscards`. It then follows the order of finish times. */
  readonly ranking?: { readonly keepCount: number; readonly returnsJobs: boolean }
}

const { job_id, receipt_id, dedup_key } = Job.properties

export const discardJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/discard-jobs',
  retry: 'idempotent',
  summary: 'Discard many finished jobs',
  description:
    'Discards all failed or completed jobs of a group, or those that match a search, with the effect and the scopes of discarding each one. Each request does a limited part of the work, so repeat it until the response has no `next`. After an error, send the same request again. A job that has completed without a finish time has the age of its message.',
  request: validated(
    {
      params: topicParams,
      body: {
        ...bulkJobsFields,
        states: discardedStatesField,
        keep: optional(
          integer({ min: 0, max: LIMIT_MAX }),
          'Spares this many of the jobs that match the search, whatever their age: the first ones of a list with `order=finished`. It needs no `all`. Like the next two fields, it needs feature level 11.',
        ),
        order: optional(
          choice(['earliest-finished']),
          'Makes a `limit` select the jobs that have finished first, as in a list with this order.',
        ),
        return_jobs: withDefault(BOOLEAN, false, 'Lists the discarded jobs in `jobs`.'),
      },
      input: ({ body, query }) => bulkInput(query, body),
    },
    (values): DiscardJobsRequest => {
      const { keep, order, return_jobs: returnsJobs } = values
      const request = toBulkRequest({ ...values, states: values.states ?? ['failed'] }, DISCARDED_STATES)
      const isRanked = (keep ?? order) !== undefined || returnsJobs || request.states.includes('completed')
      return {
        ...request,
        isKeyOnly: false,
        isDiscard: true,
        ...(isRanked && { ranking: { keepCount: keep ?? 0, returnsJobs } }),
      }
    },
  ),
  response: BareSuccess({
    discarded: Count(
      'Number of jobs that this request has discarded, including any earlier attempt with the same `after`.',
    ),
    skipped: Count(
      'Number of jobs that are still failed: their message was deleted, so that only `all` selects them; their dead letter has not been stored yet; a redrive has begun to republish it; or it belongs to another group after a split.',
    ),
    jobs: Type.Optional(
      List(
        Strict({ job_id, receipt_id, dedup_key }),
        'With `return_jobs`: the jobs that `discarded` counts, the earliest finished first.',
      ),
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
})
