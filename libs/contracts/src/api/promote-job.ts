import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess } from '../definition/response.js'
import { parseJobId } from '../job-id.js'
import {
  EXAMPLE_DELAYED_JOB,
  Job,
  jobGroupField,
  jobOperation,
  jobParams,
  mergedInput,
} from './shared/job.js'
import { moveForAllField, type MoveJobRequest } from './shared/job-move.js'

export const promoteJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/promote',
  retry: 'none',
  summary: 'Run a delayed job now',
  description: 'Makes a delayed job due now, which also needs the scope `publish`. The job keeps its id.',
  request: validated(
    {
      params: jobParams,
      body: { group: jobGroupField, for_all_groups: moveForAllField },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({ topic, group, job_id, for_all_groups: isForAllGroups }): MoveJobRequest => ({
      topic,
      group,
      id: parseJobId(job_id, topic),
      isForAllGroups,
    }),
  ),
  response: BareSuccess({ job: Job }),
  example: { params: EXAMPLE_DELAYED_JOB, body: { group: 'workers' } },
  errors: [...jobOperation.errors, 'JOB_NOT_DELAYED', 'JOB_SHARED'],
})
