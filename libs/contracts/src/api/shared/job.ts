import { DEFAULT_GROUP, type TopicName } from '@sluice/domain'
import Type, { type TOptional } from 'typebox'
import { required, withDefault } from '../../definition/fields.js'
import type { ResponseBody } from '../../definition/operation.js'
import { validated } from '../../definition/request.js'
import { Count, Flag, Strict, Text } from '../../definition/response.js'
import { integer, NAME, nonEmptyString, STRING } from '../../definition/value-types.js'
import { JOB_FIELDS, type JobField, type JobFieldType } from '../../job-fields.js'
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

export const jobInQuery = validated(
  { params: jobParams, query: { group: jobGroupField }, input: ({ query }) => query ?? {} },
  ({ topic, group, job_id }): JobIdRequest => ({ topic, group, id: parseJobId(job_id, topic) }),
)

/** Ignoring a `group` in the query would change the default group's job instead. */
export function mergedInput(query: unknown, body: unknown = {}): unknown {
  return typeof body === 'object' && !Array.isArray(body) ? mergedFields(query, body) : body
}

const SCHEMAS = {
  text: Text,
  count: Count,
  integer: (description: string) => Type.Integer({ description }),
  time: (description: string) =>
    Type.Integer({ description: `${description}, in milliseconds since the epoch.` }),
  json: (description: string) => Type.Unknown({ title: 'JSON', description }),
} satisfies Record<JobFieldType, unknown>

const optionalFields = Object.fromEntries(
  JOB_FIELDS.map(({ field, type, description }) => [field, Type.Optional(SCHEMAS[type](description))]),
) as { [Row in JobField as Row['field']]: TOptional<ReturnType<(typeof SCHEMAS)[Row['type']]>> }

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
    ...optionalFields,
    was_completed: Type.Optional(
      Flag(
        'Only when waiting for a job: present and true if it is `unknown` because its ack has just discarded it. The other fields then describe the completed job.',
      ),
    ),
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
