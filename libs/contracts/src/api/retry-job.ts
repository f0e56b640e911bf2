import { defineOperation } from '../definition/operation.js'
import { BareSuccess, Flag } from '../definition/response.js'
import { EXAMPLE_JOB, Job, jobInPath, jobOperation } from './shared/job.js'

export const retryJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/retry',
  retry: 'none',
  summary: 'Retry a job now',
  description:
    'Ends the backoff of a retrying job. A failed job is redelivered to its group with fresh attempts, and its dead letter is removed. That also needs the scopes of a redrive: `admin` on the dead-letter topic, and `publish` on this topic.',
  request: jobInPath,
  response: BareSuccess({
    retried: Flag('False if the job was neither retrying nor failed, and is therefore unchanged.'),
    job: Job,
  }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
  errors: [...jobOperation.errors, 'OFFSET_OUT_OF_RANGE', 'JOB_LIMIT'],
})
