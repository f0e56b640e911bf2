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

export const RETRIED_STATES = ['retrying', 'failed'] as const

export interface JobRetryRequest extends JobIdRequest {
  readonly states: readonly (typeof RETRIED_STATES)[number][]
}

export const retryJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/retry',
  retry: 'none',
  summary: 'Retry a job now',
  description:
    'Ends the backoff of a retrying job. A failed job is redelivered to its group with fresh attempts, and its dead letter is removed. That also needs the scopes of a redrive: `admin` on the dead-letter topic, and `publish` on this topic.',
  request: validated(
    {
      params: jobParams,
      body: {
        group: jobGroupField,
        states: optional(
          list(choice(RETRIED_STATES), RETRIED_STATES.length),
          'The states in which the job is retried. In any other, `retried` is false. Default: both.',
        ),
      },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({ topic, group, job_id, states }): JobRetryRequest => ({
      topic,
      group,
      id: parseJobId(job_id, topic),
      states: states ?? RETRIED_STATES,
    }),
  ),
  response: BareSuccess({
    retried: Flag('False if the job was neither retrying nor failed, and is therefore unchanged.'),
    job: Job,
  }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
  errors: [...jobOperation.errors, 'OFFSET_OUT_OF_RANGE', 'JOB_LIMIT'],
})
