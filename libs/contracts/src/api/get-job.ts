import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess } from '../definition/response.js'
import { parseJobId } from '../job-id.js'
import {
  EXAMPLE_JOB,
  Job,
  JOB_VERSION,
  jobGroupField,
  type JobIdRequest,
  jobOperation,
  jobParams,
  jobWaitField,
} from './shared/job.js'

export interface GetJobRequest extends JobIdRequest {
  readonly waitMs: number
  readonly version: string | undefined
}

export const getJob = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/jobs/{job_id}',
  retry: 'idempotent',
  isLongPoll: true,
  summary: 'Get the status of a job',
  description:
    'Returns the state, progress and result of one message in one consumer group. With `wait_ms`, it waits until the job has finished.',
  request: validated(
    {
      params: jobParams,
      query: {
        group: jobGroupField,
        wait_ms: jobWaitField,
        version: optional(
          JOB_VERSION,
          'The `version` of an earlier response. The wait then ends at any change.',
        ),
      },
      input: ({ query }) => query ?? {},
    },
    ({ topic, group, job_id, wait_ms, version }): GetJobRequest => ({
      topic,
      group,
      id: parseJobId(job_id, topic),
      waitMs: wait_ms,
      version,
    }),
  ),
  response: BareSuccess({ job: Job }),
  example: { params: EXAMPLE_JOB },
})
