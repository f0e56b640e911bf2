import { searchesContent } from '@sluice/domain'
import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import { jobOperation, OtherGroups } from './shared/job.js'
import {
  bulkInput,
  bulkJobsFields,
  type BulkJobsRequest,
  DryRun,
  stepFields,
  statesField,
  toBulkRequest,
} from './shared/bulk-jobs.js'
import { GroupName } from './shared/group.js'
import { topicParams } from './shared/topic.js'

const STATES = ['delayed', 'waiting', 'active', 'retrying'] as const

export interface CancelJobsRequest extends BulkJobsRequest<(typeof STATES)[number]> {
  readonly isForAllGroups: boolean
  /** Cancels shared delayed jobs for this group alone. Otherwise it is absent, because a cursor has a hash of the request. */
  readonly isForOwnGroup?: true
}

export const cancelJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/cancel-jobs',
  retry: 'idempotent',
  summary: 'Cancel many jobs',
  description:
    'Cancels all unfinished jobs of a group, or those that match a search. Each request does a limited part of the work, so repeat it until the response has no `next`. Jobs that are published after the first request are left alone, and schedules continue. Cancelling delayed jobs also needs the scope `publish`, unless `for_all_groups` is `false`.',
  request: validated(
    {
      params: topicParams,
      body: {
        ...bulkJobsFields,
        states: statesField(STATES),
        delayed: withDefault(BOOLEAN, true, 'Whether to cancel delayed jobs too.'),
        for_all_groups: optional(
          BOOLEAN,
          'Whether delayed jobs are cancelled for every group, or for this one alone. A delayed job requires it in a topic with several groups. If it is omitted in another topic, the delayed jobs that a consumer without a group would receive are skipped, unless the selection is a `key` alone.',
        ),
      },
      input: ({ body, query }) => withoutFailed(bulkInput(query, body)),
    },
    (values): CancelJobsRequest => {
      const { all, states, delayed } = values
      if (!delayed && states?.includes('delayed') === true)
        throw invalidField('delayed', 'cannot be false if states includes "delayed"')
      const request = toBulkRequest(
        values,
        STATES.filter((state) => delayed || state !== 'delayed'),
      )
      const isForAllGroups =
        values.for_all_groups ?? (!all && !searchesContent(request) && states === undefined)
      return {
        ...request,
        givenForAllGroups: values.for_all_groups,
        isForAllGroups,
        ...(values.for_all_groups === false && { isForOwnGroup: true }),
      }
    },
  ),
  response: BareSuccess({
    cancelled: Count('Number of jobs that this request has cancelled.'),
    cancelling: Count('Number of active jobs whose workers are asked to stop. They can still complete.'),
    other_groups: OtherGroups,
    skipped: Type.Optional(
      Count(
        'Present if delayed jobs were not cancelled, because other consumers also receive them: their number.',
      ),
    ),
    shared_with: Type.Optional(
      Type.Array(GroupName, {
        description:
          'Below feature level 12: the groups that also receive the skipped jobs. Of the Kafka groups, it names only the slowest.',
      }),
    ),
    dry_run: DryRun,
    ...stepFields,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
  errors: [...jobOperation.errors, 'JOB_LIMIT', 'JOB_SHARED'],
})

function withoutFailed(input: unknown): unknown {
  const { states } = Object(input) as { readonly states?: unknown }
  if (Array.isArray(states) && states.includes('failed'))
    throw invalidField(
      'states',
      'cannot include "failed", because a failed job has finished; discard such jobs with discard-jobs or discardJobs()',
    )
  return input
}
