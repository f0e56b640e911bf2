import { defineOperation } from '../definition/operation.js'
import { BareSuccess } from '../definition/response.js'
import { EXAMPLE_DELAYED_JOB, jobInQuery, jobOperation } from './shared/job.js'
import { scheduledMessage } from './shared/scheduled.js'

const { deliver_at, schedule_id, dedup_key, message, message_base64, tombstone, key, key_base64, headers } =
  scheduledMessage

export const getDelayedMessage = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/jobs/{job_id}/delayed-message',
  retry: 'idempotent',
  summary: 'Get the message of a delayed job',
  description: 'Returns the value, key and headers of a job that is not due yet.',
  request: jobInQuery,
  response: BareSuccess({
    deliver_at,
    schedule_id,
    dedup_key,
    message,
    message_base64,
    tombstone,
    key,
    key_base64,
    headers,
  }),
  example: { params: EXAMPLE_DELAYED_JOB },
  errors: [...jobOperation.errors, 'JOB_NOT_DELAYED'],
})
