import Type from 'typebox'
import { invalidField } from '../request-fields.js'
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
  /** Present if the request has `completed` jobs, `keep`, `finished_by`, `order` or `return_jobs`. It then follows the order of finish times. */
  readonly ranking?: {
    readonly keepCount: number
    readonly returnsJobs: boolean
    readonly ignoresLater?: boolean
  }
}

const { job_id, receipt_id, dedup_key } = Job.properties
const Headers = Type.Optional(
  Type.Record(Type.String(), Type.String(), {
    description:
      'The message headers, unless they exceed 1 KiB, the message is deleted, or this is a dry run.',
  }),
)

export const discardJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/discard-jobs',
  retry: 'idempotent',
  summary: 'Discard many finished jobs',
  description:
    'Discards all failed or completed jobs of a group, or those that match a search, with the effect and the scopes of discarding each one. Each request does a limited part of the work, so repeat it until the response has no `next`. After an error, send the same request again. The age of a job that has completed without a finish time is estimated, and is never too high.',
  request: validated(
    {
      params: topicParams,
      body: {
        ...bulkJobsFields,
        states: discardedStatesField,
        keep: optional(
          integer({ min: 0, max: LIMIT_MAX }),
          'Spares this many of the jobs that match the search, whatever their age: the first ones of a list with `order=finished`, and as many again of those without a finish time. It needs no `all`.',
        ),
        finished_by: optional(
          integer({ min: 0, max: LIMIT_MAX }),
          'Ignores the jobs that have finished after this time, in milliseconds since the epoch, also in the count of `keep`. It needs no `all`, and cannot be combined with `older_than_ms`.',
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
      const { keep, order, finished_by: finishedBy, return_jobs: returnsJobs } = values
      const ignoresLater = finishedBy !== undefined
      if (
        ignoresLater &&
        (values.older_than_ms !== undefined || (values.cutoff_at ?? finishedBy) !== finishedBy)
      )
        throw invalidField('finished_by', 'cannot be combined with older_than_ms, or with another cutoff_at')
      // It is a selection by age whose cutoff does not depend on the clock.
      const age = ignoresLater && { older_than_ms: 0, cutoff_at: finishedBy }
      const request = toBulkRequest(
        { ...values, ...age, states: values.states ?? ['failed'] },
        DISCARDED_STATES,
      )
      const isRanked =
        (keep ?? order ?? finishedBy) !== undefined || returnsJobs || request.states.includes('completed')
      return {
        ...request,
        ...(ignoresLater && { olderThanMs: undefined, cutoffAt: finishedBy }),
        isDiscard: true,
        ...(isRanked && {
          ranking: { keepCount: keep ?? 0, returnsJobs, ...(ignoresLater && { ignoresLater }) },
        }),
      }
    },
  ),
  response: BareSuccess({
    discarded: Count(
      'Number of jobs that this request has discarded, including any earlier attempt with the same `after`.',
    ),
    skipped: Count(
      'Number of jobs that were left as they are: their message was deleted, so that a search cannot be compared with them; their dead letter has not been stored yet; a redrive has begun to republish it; or they may belong to another group after a split.',
    ),
    jobs: Type.Optional(
      List(
        Strict({ job_id, receipt_id, dedup_key, headers: Headers }),
        'With `return_jobs`: the jobs that `discarded` counts, the earliest finished first.',
      ),
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
})
