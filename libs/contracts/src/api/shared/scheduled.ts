import { MISSED_TICKS, SCHEDULE_STATES, type TopicName } from '@sluice/domain'
import Type from 'typebox'
import { optional, required, withDefault } from '../../definition/fields.js'
import { validated } from '../../definition/request.js'
import { Count, List, Strict, Text } from '../../definition/response.js'
import { converted, integer, matching } from '../../definition/value-types.js'
import { SCHEDULE_ID } from '../../parsers/delay.js'
import { jobOptionDetails } from '../../parsers/job-options.js'
import { deliveredMessage } from './message.js'
import { topicParams } from './topic.js'

export interface ScheduledIdRequest {
  readonly topic: TopicName
  readonly scheduleId: string
}

export const scheduledParams = {
  ...topicParams,
  schedule_id: required(
    SCHEDULE_ID,
    'The name of the delayed message, or the id of the schedule, percent-encoded.',
  ),
}

export const scheduledInPath = validated(
  { params: scheduledParams },
  ({ topic, schedule_id }): ScheduledIdRequest => ({ topic, scheduleId: schedule_id }),
)

export const pageSizeField = withDefault(
  integer({ min: 1, max: 1000 }),
  100,
  'Maximum number of entries to return. A page also ends after 1 MiB.',
)

const CURSOR = converted(
  // oxlint-disable-next-line no-control-regex -- PostgreSQL rejects the NUL character
  matching(/^[A-Za-z0-9._-]{1,200}(\/[^\x00]{1,200})?$/, 'the value of next in the previous page'),
  (text) => {
    const [topic, ...id] = text.split('/')
    return { topic: topic!, scheduleId: id.length === 0 ? undefined : id.join('/') }
  },
)

export const scheduleCursorField = optional(CURSOR, 'The value of `next` in the previous page.')

export const nextRun = {
  deliver_at: Type.Integer({
    description:
      'When the message is appended to the topic, in milliseconds since the epoch. For a paused or finished schedule, it is in the year 9999.',
  }),
  state: Type.Enum(SCHEDULE_STATES, {
    description: 'The state of the schedule. It is `finished` once it has reached `end_at` or `limit`.',
  }),
  next_run_at: Type.Optional(
    Count('The next tick, in milliseconds since the epoch. Absent unless the schedule is active.'),
  ),
}

const { message, message_base64, tombstone, key, key_base64, headers } = deliveredMessage

export const scheduledMessage = {
  ...nextRun,
  state: Type.Optional(nextRun.state),
  schedule_id: Type.Optional(Text('The name of the delayed message, or the id of the schedule.')),
  cron: Type.Optional(
    Text('The cron expression, or an interval such as `@every 90s`. Only a schedule has it.'),
  ),
  time_zone: Type.Optional(Text('The time zone of `cron`.')),
  every_ms: Type.Optional(Count('The interval between ticks.')),
  start_at: Type.Optional(Count('The earliest time of a tick, in milliseconds since the epoch.')),
  end_at: Type.Optional(Count('The latest time of a tick, in milliseconds since the epoch.')),
  limit: Type.Optional(Count('The maximum number of ticks.')),
  tick_count: Type.Optional(Count('The number of ticks that have counted towards `limit`.')),
  last_run: Type.Optional(
    Strict(
      {
        published_at: Count('The timestamp of its message, in milliseconds since the epoch.'),
        job_id: Text('The id of its job.'),
      },
      { description: 'The newest tick or extra run that the schedule has published.' },
    ),
  ),
  missed: Type.Optional(
    Type.Enum(MISSED_TICKS, { description: 'What the schedule sends for missed ticks.' }),
  ),
  overlap: Type.Optional(
    Type.Literal('skip', {
      description: 'Set if the schedule skips a tick while the previous one is unfinished.',
    }),
  ),
  expires_in_ms: Type.Optional(Count('How long after its due time the job expires.')),
  expires_at: Type.Optional(Count('The fixed deadline of the delayed job, in milliseconds since the epoch.')),
  ...jobOptionDetails,
  dedup_key: Type.Optional(Text('The dedup key of the delayed message.')),
  group: Type.Optional(
    Text('The consumer group of `overlap: skip` or `dedup_until: finished`, if one was named.'),
  ),
  awaited_groups: Type.Optional(
    List(
      Type.String(),
      'With `overlap: skip`, the existing groups that must finish each tick. While it is empty, all ticks after the first are skipped, unless `unmatched` is present.',
    ),
  ),
  unmatched: Type.Optional(
    Type.Boolean({ description: "With `overlap: skip`, present if every group's filter rejects the ticks." }),
  ),
  set_by: Type.Optional(
    Strict(
      {
        name: Text('Its name in the audit trail, such as `key 3fa9c1d20b7e` or `admin key`.'),
        key_id: Type.Optional(Text('Id of the access key. Absent for a token and for the admin key.')),
        status: Type.Optional(
          Type.Enum(['active', 'expired', 'revoked'], {
            description: 'The status of the access key. The schedule publishes regardless of it.',
          }),
        ),
      },
      {
        description:
          'The credential that last set the schedule. Absent if none was recorded, as without access control.',
      },
    ),
  ),
  message,
  message_base64,
  tombstone,
  key,
  key_base64,
  headers,
}

export const NextPage = Type.Optional(
  Text('Pass it as `after` to get the next page, which may be empty. Absent on the last page.'),
)
