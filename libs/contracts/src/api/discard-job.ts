import { defineOperation } from '../definition/operation.js'
import { BareSuccess, Flag } from '../definition/response.js'
import { EXAMPLE_JOB, Job, jobInPath, jobOperation } from './shared/job.js'

export const discardJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/discard',
  retry: 'none',
  summary: 'Discard a failed job',
  description:
    'Removes the dead letter and the failure of a failed job, which becomes `unknown`. If the job blocks its key or partition, delivery resumes there. Like a retry, it also needs `admin` on the dead-letter topic, and `publish` on this topic. It fails with `OVERLOADED` while the dead letter has not been stored yet.',
  request: jobInPath,
  response: BareSuccess({
    discarded: Flag('False if the job was not failed, and is therefore unchanged.'),
    job: Job,
  }),
  example: { params: EXAMPLE_JOB, body: { group: 'workers' } },
})
