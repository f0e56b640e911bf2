import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Flag } from '../definition/response.js'
import { choice, list } from '../definition/value-types.js'
import { parseJobId } from '../job-id.js'
import {
  EXAMPLE_JOB,
  Job,
  jobGroupField,
  type JobIdRequest,
  jobOperation,
  jobParams,
  mergedInput,
} from './shared/job.js'

export const DISCARDED_STATES = ['completed', 'failed'] as const
export type DiscardedState = (typeof DISCARDED_STATES)[number]

export interface DiscardJobRequest extends JobIdRequest {
  readonly states: readonly DiscardedState[]
}

export const discardedStatesField = optional(
  list(choice(DISCARDED_STATES), DISCARDED_STATES.length),
  'The states in which a job is discarded. Default: only `failed`.',
)

export const discardJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/discard',
  retry: 'none',
  summary: 'Discard a finished job',
  description:
    'Removes the dead letter and the failure of a failed job, which becomes `unknown`. If the job blocks its key or partition, delivery resumes there. Like a retry, it also needs `admin` on the dead-letter topic, and `publish` on this topic. It fails with `OVERLOADED` while the dead letter has not been stored yet. With `states`, it can discard a completed job and its result, which needs neither scope.',
  request: validated(
    {
      params: jobParams,
      body: { group: jobGroupField, states: discardedStatesField },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({ topic, group, job_id, states }): DiscardJobRequest => ({
      topic,
      group,
      id: parseJobId(job_id, topic),
      states: states ?? ['failed'],
    }),
  ),
  response: BareSuccess({
    discarded: Flag(
      'True if this request has discarded the job. False if the job was not in one of `states`, or a concurrent request has discarded it.',
    ),
    job: Job,
  }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
})
