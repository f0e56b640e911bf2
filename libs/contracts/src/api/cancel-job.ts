import { defineOperation } from '../definition/operation.js'
import { BareSuccess } from '../definition/response.js'
import { EXAMPLE_JOB, Job, jobInPath, jobOperation } from './shared/job.js'

export const cancelJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/cancel',
  retry: 'idempotent',
  summary: 'Cancel a job',
  description:
    'Cancels a job, and returns its resulting status. An active job becomes `cancelling` until its worker stops, and a finished job is unchanged. A delayed job is cancelled for every group, which also needs the scope `publish`.',
  request: jobInPath,
  response: BareSuccess({ job: Job }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
  errors: [...jobOperation.errors, 'JOB_LIMIT'],
})
