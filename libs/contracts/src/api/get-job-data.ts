import { defineOperation } from '../definition/operation.js'
import { BareSuccess } from '../definition/response.js'
import { EXAMPLE_JOB, jobInQuery, jobOperation } from './shared/job.js'
import { deliveredMessage } from './shared/message.js'

const { dedup_key, message, message_base64, tombstone, key, key_base64, headers, header_list } =
  deliveredMessage

export const jobDataFields = {
  dedup_key,
  message,
  message_base64,
  tombstone,
  key,
  key_base64,
  headers,
  header_list,
}

export const getJobData = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/jobs/{job_id}/data',
  retry: 'idempotent',
  summary: 'Get the data of a job',
  description:
    "Returns the value, key and headers that a job's handler receives, in any state of the job. If the message of a failed job was deleted, they come from its dead letter, which needs the scope `consume` on the dead-letter topic. A job that was cancelled while delayed keeps its data only if the value and the key have at most 1 KiB each, and the headers 4 KiB.",
  request: jobInQuery,
  response: BareSuccess(jobDataFields),
  example: { params: EXAMPLE_JOB },
  errors: [...jobOperation.errors, 'JOB_DATA_NOT_FOUND'],
})
