import { MISSED_TICKS, type TopicName } from '@sluice/domain'
import Type from 'typebox'
import { required, withDefault } from '../../definition/fields.js'
import { validated } from '../../definition/request.js'
import { List, Strict, Text } from '../../definition/response.js'
import { integer } from '../../definition/value-types.js'
import { SCHEDULE_ID } from '../../parsers/delay.js'
import { deliveredMessage } from './message.js'
import { topicParams } from './topic.js'

export interface ScheduledIdRequest {
  readonly topic: TopicName
  readonly scheduleId: string
}

export const scheduledParams = {
  ...topicParams,
  schedule_id: required(SCHEDULE_ID, 'The id of the delayed message or the schedule, percent-encoded.'),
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

export const DeliverAt = Type.Integer({
  description: 'When the message is appended to the topic, in milliseconds since the epoch.',
})

const { message, message_base64, tombstone, key, key_base64, headers } = deliveredMessage

export const scheduledMessage = {
  deliver_at: DeliverAt,
  schedule_id: Type.Optional(Text('The id of the delayed message or the schedule.')),
  cron: Type.Optional(Text('The cron expression, if this is the next tick of a schedule.')),
  time_zone: Type.Optional(Text('The time zone of `cron`.')),
  missed: Type.Optional(
    Type.Enum(MISSED_TICKS, { description: 'What the schedule sends for missed ticks.' }),
  ),
  overlap: Type.Optional(
    Type.Literal('skip', {
      description: 'Set if the schedule skips a tick while the previous one is unfinished.',
    }),
  ),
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
