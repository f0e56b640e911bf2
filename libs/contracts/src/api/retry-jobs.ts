import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Count } from '../definition/response.js'
import { jobOperation, mergedInput } from './shared/job.js'
import { checkCursor } from './shared/job-cursor.js'
import { keyJobsFields, type KeyJobsRequest, NextStep } from './shared/key-jobs.js'
import { topicParams } from './shared/topic.js'

export const retryJobs = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/retry-jobs',
  retry: 'none',
  summary: 'Retry the jobs of a key',
  description:
    'Retries the retrying and failed jobs that have a message key, with the effect and the scopes of retrying each one. Each request does a limited part of the work, so repeat it until the response has no `next`. After an error, the same request continues the work, and also retries the jobs that have failed again.',
  request: validated(
    { params: topicParams, body: keyJobsFields, input: ({ body, query }) => mergedInput(query, body) },
    ({ topic, group, key, after }): KeyJobsRequest => {
      checkCursor(after, 'partition')
      return { topic, group, key, after }
    },
  ),
  response: BareSuccess({
    retried: Count('Number of jobs that this request has retried.'),
    skipped: Count(
      'Number of failed jobs whose message was deleted, so that their key is not known and they cannot be retried. Redrive their dead letters. Also counts the jobs that a replacement with a narrower filter has left behind.',
    ),
    next: NextStep,
  }),
  example: { params: { topic: 'orders' }, body: { group: 'workers', key: 'tenant-7' } },
  errors: [...jobOperation.errors, 'OFFSET_OUT_OF_RANGE', 'JOB_LIMIT'],
})
