import { DEFAULT_GROUP, type TopicName } from '@sluice/domain'
import Type from 'typebox'
import { required, withDefault } from '../../definition/fields.js'
import type { ResponseBody } from '../../definition/operation.js'
import { validated } from '../../definition/request.js'
import { Count, Strict, Text } from '../../definition/response.js'
import { integer, NAME, nonEmptyString, STRING } from '../../definition/value-types.js'
import { type JobId, parseJobId } from '../../job-id.js'
import { WAIT_MS_MAX } from '../../parsers/consume-request.js'
import { mergedFields } from '../../request-fields.js'
import { GroupName } from './group.js'
import { topicParams } from './topic.js'

/** The consumer group whose jobs a request is about. */
export interface JobGroup {
  readonly topic: TopicName
  readonly group: string
}

export interface JobIdRequest extends JobGroup {
  readonly id: JobId
}

export const jobIdField = required(
  STRING,
  '`<partition>:<offset>:<timestamp>` or `job_id` from the produce response, `ticket:<ticket>:<dedup key>`, or `key:<dedup key>` for the newest job with that key.',
)
export const jobParams = { ...topicParams, job_id: jobIdField }
export const jobGroupField = withDefault(NAME, DEFAULT_GROUP, 'A consumer group with `ack: each`.')
export const jobWaitField = withDefault(
  integer({ min: 0, max: WAIT_MS_MAX }),
  0,
  'How long to wait (long polling), in milliseconds. The request also waits for a group that does not exist yet.',
)
export const JOB_KEY = nonEmptyString(1024)
export const JOB_DEDUP_KEY = nonEmptyString(200)
export const JOB_TEXT = nonEmptyString(1000)
export const JOB_VERSION = nonEmptyString(64)

export const jobInPath = validated(
  { params: jobParams, body: { group: jobGroupField }, input: ({ body, query }) => mergedInput(query, body) },
  ({ topic, group, job_id }): JobIdRequest => ({ topic, group, id: parseJobId(job_id, topic) }),
)

export const jobInQuery = validated(
  { params: jobParams, query: { group: jobGroupField }, input: ({ query }) => query ?? {} },
  ({ topic, group, job_id }): JobIdRequest => ({ topic, group, id: parseJobId(job_id, topic) }),
)

/** Ignoring a `group` in the query would change the default group's job instead. */
export function mergedInput(query: unknown, body: unknown = {}): unknown {
  return typeof body === 'object' && !Array.isArray(body) ? mergedFields(query, body) : body
}

const Json = (description: string) => Type.Optional(Type.Unknown({ title: 'JSON', description }))
const Time = (description: string) =>
  Type.Optional(Type.Integer({ description: `${description}, in milliseconds since the epoch.` }))

export const OtherGroups = Type.Optional(
  Type.Array(GroupName, {
    description:
      'Present if this request has cancelled a delayed job that other groups would have received: their names, without Kafka groups.',
  }),
)

export const Job = Strict(
  {
    job_id: Text(
      'Id of the job. A job that was found by its dedup key has its permanent id here once it is in the topic.',
    ),
    receipt_id: Type.Optional(
      Text('The id that a delayed or outbox job got when it was published. Absent if it equals `job_id`.'),
    ),
    topic: Text('Name of the topic.'),
    group: GroupName,
    state: Type.Enum(
      [
        'delayed',
        'waiting',
        'active',
        'retrying',
        'cancelling',
        'completed',
        'failed',
        'cancelled',
        'unknown',
      ],
      {
        description:
          "`unknown` means that there is no such job, that the group's filter skips it, or that its final state is no longer stored.",
      },
    ),
    attempts: Count('Number of attempts, including a running one. It is 0 after an ack without `results`.'),
    key: Type.Optional(Text('The message key.')),
    progress: Json('The latest progress that the worker reported.'),
    progress_text: Type.Optional(Text('Like `result_text`, for the progress.')),
    result: Json('The result of a completed job. Its numbers have the digits that the worker sent.'),
    result_text: Type.Optional(
      Text(
        'The JSON of the result as a string. Present only if a parser that uses 64-bit floats would change a number, such as 9007199254740993 or 10.50.',
      ),
    ),
    result_error: Type.Optional(Text('Why the result of a completed job was not stored.')),
    error: Type.Optional(Text('The error of the latest failed attempt, or `expired` after the deadline.')),
    last_error: Type.Optional(Text('The error of the latest failed attempt, if the job has expired since.')),
    published_at: Time('The timestamp of the message, once it is in the topic'),
    started_at: Time('When the latest attempt started, unless an ack without `results` has ended it'),
    finished_at: Time('When the job finished, if its final state is stored'),
    stack: Type.Optional(
      Text(
        'The stack trace of a failed job. Only the status of a single job has it, with the scope `consume` on the dead-letter topic.',
      ),
    ),
    retry_at: Time('When the backoff of a retrying job ends'),
    priority: Type.Optional(
      Type.Integer({ description: "The job's priority, unless it is 0 or its message was deleted." }),
    ),
    max_deliveries: Type.Optional(Count("The job's own delivery limit, which overrides the group's.")),
    stalls: Type.Optional(
      Count('In a group with `max_stalls`: how many leases of an unfinished job have expired.'),
    ),
    expires_at: Time('The deadline for starting the job'),
    deliver_at: Time('When a delayed job is due'),
    worker: Type.Optional(Text('The worker of the latest attempt.')),
    name: Type.Optional(
      Text('Only in a list: up to 256 bytes of the header `name`, or else of the header `type`.'),
    ),
    dedup_key: Type.Optional(Text('Only in a list: the dedup key of the message.')),
    message_preview: Type.Optional(Text('Only in a list: the start of the message value, decoded as UTF-8.')),
    message_bytes: Type.Optional(Count('Only in a list: the size of the message value.')),
    other_groups: OtherGroups,
    version: Text('An opaque token that changes with the status.'),
  },
  { description: 'The status of the job.' },
)
export type JobView = ResponseBody<typeof Job>

export const EXAMPLE_JOB = { topic: 'orders', job_id: 'orders.1:17:1767225600000' }
export const EXAMPLE_DELAYED_JOB = { topic: 'orders', job_id: 'key:reminder-7' }

export const jobOperation = {
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  tag: 'Jobs',
  hasRawJson: true,
  errors: ['TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND', 'GROUP_MISMATCH'],
} as const
