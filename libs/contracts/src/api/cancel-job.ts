import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess } from '../definition/response.js'
import { BOOLEAN } from '../definition/value-types.js'
import { parseJobId } from '../job-id.js'
import { invalidField } from '../request-fields.js'
import {
  EXAMPLE_JOB,
  Job,
  jobGroupField,
  type JobIdRequest,
  jobOperation,
  jobParams,
  mergedInput,
} from './shared/job.js'

export interface CancelJobRequest extends JobIdRequest {
  readonly isForAllGroups?: boolean | undefined
  readonly sparesActive?: boolean
  readonly sparesReady?: boolean
  readonly sparesDelayed?: boolean
  readonly endsLease?: boolean
}

export const cancelJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/cancel',
  retry: 'idempotent',
  summary: 'Cancel a job',
  description:
    'Cancels a job, and returns its resulting status. An active job becomes `cancelling` until its worker stops, and a finished job is unchanged. A delayed job also needs the scope `publish`, unless `for_all_groups` is `false`.',
  request: validated(
    {
      params: jobParams,
      body: {
        group: jobGroupField,
        for_all_groups: optional(
          BOOLEAN,
          'Whether a delayed job is cancelled for every group, or for this one alone. A delayed job requires it in a topic with several groups. A job that is in the topic is always cancelled for this group alone.',
        ),
        active: withDefault(
          BOOLEAN,
          true,
          'Whether an active job is cancelled too. With `false`, it stays `active`.',
        ),
        ready: withDefault(
          BOOLEAN,
          true,
          'Whether a job that could start now is cancelled too. With `false`, it stays `waiting` or `retrying`.',
        ),
        delayed: withDefault(
          BOOLEAN,
          true,
          'Whether a job that is delayed or backs off is cancelled too. With `false`, it stays.',
        ),
        force: withDefault(
          BOOLEAN,
          false,
          'Whether a running job is `cancelled` at once. Its lease ends and its ack is rejected, although its handler may still run.',
        ),
      },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({
      topic,
      group,
      job_id,
      for_all_groups: isForAllGroups,
      active,
      ready,
      delayed,
      force,
    }): CancelJobRequest => {
      if (force && !active) throw invalidField('force', 'cannot be true if active is false')
      const id = parseJobId(job_id, topic)
      return {
        topic,
        group,
        id,
        isForAllGroups,
        sparesActive: !active,
        sparesReady: !ready,
        sparesDelayed: !delayed,
        endsLease: force,
      }
    },
  ),
  response: BareSuccess({ job: Job }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
  errors: [...jobOperation.errors, 'JOB_LIMIT', 'JOB_SHARED'],
})
