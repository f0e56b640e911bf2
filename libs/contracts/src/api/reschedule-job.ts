import { optional } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess } from '../definition/response.js'
import { parseJobId } from '../job-id.js'
import { DELAY, type DelayInput, DELIVER_AT } from '../parsers/delay.js'
import { invalidField } from '../request-fields.js'
import {
  EXAMPLE_DELAYED_JOB,
  Job,
  jobGroupField,
  jobOperation,
  jobParams,
  mergedInput,
} from './shared/job.js'
import { moveForAllField, type MoveJobRequest } from './shared/job-move.js'

export interface RescheduleJobRequest extends MoveJobRequest {
  readonly delay: DelayInput
}

export const rescheduleJob = defineOperation({
  ...jobOperation,
  method: 'POST',
  path: '/topics/{topic}/jobs/{job_id}/reschedule',
  retry: 'none',
  summary: 'Reschedule a delayed job',
  description:
    'Gives a delayed job an earlier or later due time, which also needs the scope `publish`. The job keeps its id.',
  request: validated(
    {
      params: jobParams,
      body: {
        group: jobGroupField,
        delay_ms: optional(DELAY, 'The new delay from now, in milliseconds, at most 366 days.'),
        deliver_at: optional(
          DELIVER_AT,
          'The new due time, instead of `delay_ms`. A time in the past means now.',
        ),
        for_all_groups: moveForAllField,
      },
      input: ({ body, query }) => mergedInput(query, body),
    },
    ({
      topic,
      group,
      job_id,
      delay_ms: delayMs,
      deliver_at: deliverAt,
      for_all_groups: isForAllGroups,
    }): RescheduleJobRequest => {
      if (delayMs !== undefined && deliverAt !== undefined)
        throw invalidField('deliver_at', 'cannot be combined with delay_ms')
      if ((delayMs ?? deliverAt) === undefined) throw invalidField('delay_ms', 'or deliver_at is required')
      const time = deliverAt === undefined ? { delayMs: delayMs! } : { deliverAt }
      return {
        topic,
        group,
        id: parseJobId(job_id, topic),
        isForAllGroups,
        delay: { ...time, scheduleId: undefined },
      }
    },
  ),
  response: BareSuccess({ job: Job }),
  example: { params: EXAMPLE_DELAYED_JOB, body: { group: 'workers', delay_ms: 60_000 } },
  errors: [...jobOperation.errors, 'JOB_NOT_DELAYED', 'JOB_SHARED'],
})
