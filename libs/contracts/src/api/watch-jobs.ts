import { object, optional, required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count, List, Strict } from '../definition/response.js'
import { list } from '../definition/value-types.js'
import { type JobId, parseJobId } from '../job-id.js'
import {
  EXAMPLE_JOB,
  Job,
  JOB_VERSION,
  type JobGroup,
  jobGroupField,
  jobIdField,
  jobOperation,
  jobWaitField,
} from './shared/job.js'
import { topicParams } from './shared/topic.js'

export interface WatchJobsRequest extends JobGroup {
  readonly jobs: readonly { readonly id: JobId; readonly version: string | undefined }[]
  readonly waitMs: number
}

const JOBS_MAX = 100

const WATCHED_JOB = object({
  job_id: jobIdField,
  version: optional(JOB_VERSION, 'The `version` that the client has. A job without one counts as changed.'),
})

export const watchJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/job-changes',
  retry: 'idempotent',
  isLongPoll: true,
  summary: 'Wait for many jobs',
  description:
    'Returns jobs whose status has changed. With `wait_ms`, it waits until there is one. A response can omit changed jobs, so send the request again for the rest.',
  request: validated(
    {
      params: topicParams,
      body: {
        group: jobGroupField,
        jobs: required(
          list(WATCHED_JOB, JOBS_MAX),
          'Objects with a `job_id`, and optionally the `version` that the client has.',
        ),
        wait_ms: jobWaitField,
      },
    },
    ({ topic, group, jobs, wait_ms }): WatchJobsRequest => ({
      topic,
      group,
      jobs: jobs.map(({ job_id, version }) => ({ id: parseJobId(job_id, topic), version })),
      waitMs: wait_ms,
    }),
  ),
  response: BareSuccess({
    changes: List(Strict({ index: Count('Position of the job in `jobs`.'), job: Job }), 'The changed jobs.'),
  }),
  example: { params: { topic: 'orders' }, body: { jobs: [{ job_id: EXAMPLE_JOB.job_id }] } },
})
