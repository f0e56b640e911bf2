import {
  DELAY_MS_MAX,
  intervalText,
  isIntervalText,
  isUtc,
  MISSED_TICKS,
  parseInterval,
  type Recurrence,
  UNNAMED_GROUP,
} from '@sluice/domain'
import Type from 'typebox'
import { optional, type ValuesOf, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Flag, List, Success } from '../definition/response.js'
import { choice, integer, NAME, nonEmptyString } from '../definition/value-types.js'
import { DELIVER_AT } from '../parsers/delay.js'
import { EXPIRES_IN } from '../parsers/expiry.js'
import { jobOptionFields } from '../parsers/job-options.js'
import { type MessageInput, parseMessage } from '../parsers/produce-request.js'
import { invalidField } from '../request-fields.js'
import { messageFields } from './shared/publishing.js'
import { nextRun, type ScheduledIdRequest, scheduledParams } from './shared/scheduled.js'
import { type PurposeRequest, TOPIC_PURPOSE } from './shared/topic.js'

export interface SetScheduleRequest extends ScheduledIdRequest, PurposeRequest {
  readonly recurrence: Recurrence
  readonly message: MessageInput
}

const { message, message_base64, tombstone, key, key_base64, headers } = messageFields

const EVERY_MS = { min: 100, max: DELAY_MS_MAX }

const timingFields = {
  cron: optional(
    nonEmptyString(200),
    'A cron expression with five fields, or six with the seconds first, a name such as `@daily`, or an interval such as `@every 90s`, `@every 1h30m` or `@every 1d`. With both a day of the month and a weekday, write the weekday as `+MON` to require both, or as `|MON` for either. An ambiguous expression is rejected. Give `cron` or `every_ms`.',
  ),
  time_zone: withDefault(nonEmptyString(64), 'UTC', 'The IANA time zone of `cron`, such as `Europe/Berlin`.'),
  every_ms: optional(
    integer(EVERY_MS),
    'The interval between ticks. It is counted from `start_at`, or else from when it was first set.',
  ),
  start_at: optional(
    DELIVER_AT,
    'The earliest time of a tick. Ticks from before the request are not published.',
  ),
  end_at: optional(
    DELIVER_AT,
    'The latest time of a tick. If it has passed, the schedule is stored as finished.',
  ),
  limit: optional(
    integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
    'The maximum number of ticks since the schedule was created. It includes those that `overlap: skip` drops, but no extra runs.',
  ),
}

function recurrenceOf(
  { cron, time_zone, every_ms, start_at, end_at, limit }: ValuesOf<typeof timingFields>,
  missed: Recurrence['missed'],
): Recurrence {
  // Node reports the local zone GMT as this offset, and a client may pass that on.
  const timeZone = time_zone === '+00:00' ? 'UTC' : time_zone
  const common = { timeZone, missed, startAt: start_at, endAt: end_at, limit }
  // A listed interval has both fields, and may be set again with either or both.
  const cronMs = parseInterval(cron?.trim() ?? '')
  if (cronMs === undefined && isIntervalText(cron?.trim() ?? ''))
    throw invalidField(
      'cron',
      `must be an interval in whole milliseconds with the units d, h, m, s or ms, such as "@every 1h30m", not ${JSON.stringify(cron)}`,
    )
  const everyMs = every_ms ?? cronMs
  if (everyMs === undefined) {
    if (cron === undefined) throw invalidField('cron', 'is missing: give cron or every_ms')
    return { cron: cron.trim(), ...common }
  }
  if (cron !== undefined && cronMs !== everyMs)
    throw invalidField('every_ms', `contradicts cron ${JSON.stringify(cron)}: omit one of them`)
  if (everyMs < EVERY_MS.min || everyMs > EVERY_MS.max)
    throw invalidField('cron', `must be an interval from ${EVERY_MS.min} ms to 366 days`)
  if (!isUtc(time_zone))
    throw invalidField('time_zone', 'needs a cron expression, because an interval follows elapsed time')
  return { cron: intervalText(everyMs), ...common, timeZone: 'UTC', everyMs }
}

export const setSchedule = defineOperation({
  method: 'PUT',
  path: '/topics/{topic}/schedules/{schedule_id}',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'idempotent',
  tag: 'Delays and schedules',
  summary: 'Set a schedule',
  description:
    'Publishes a message at every tick of a cron expression or an interval. It creates the topic if necessary, and replaces the schedule with the same id. That schedule keeps its count and its pause, and its pending tick unless `cron`, `time_zone`, `every_ms` or `start_at` changes.',
  request: validated(
    {
      params: scheduledParams,
      body: {
        ...timingFields,
        missed: withDefault(
          choice(MISSED_TICKS),
          'one',
          'What is sent for the ticks that an outage made the schedule miss: one message, whose header `missed-ticks` counts the ticks after its own; one for each tick; or none for ticks that are a minute or more late. `none` sends every newer tick, so after a short outage it sends more messages than `one`.',
        ),
        overlap: withDefault(
          choice(['allow', 'skip']),
          'allow',
          'With `skip`, a tick is dropped while `group` has not finished the previous one.',
        ),
        group: optional(
          NAME,
          'The consumer group for `overlap: skip`. The default is `workers` if the topic has that group, and otherwise all of its groups. In a topic with worker groups, it must exist or be `workers`.',
        ),
        expires_in_ms: optional(
          EXPIRES_IN,
          'The job of a tick is dead-lettered instead of started this many milliseconds after the time of the tick.',
        ),
        ...jobOptionFields,
        message,
        message_base64,
        tombstone,
        key,
        key_base64,
        headers,
        topic_purpose: TOPIC_PURPOSE,
      },
    },
    ({ topic, schedule_id, missed, overlap, group, topic_purpose, ...timing }, input): SetScheduleRequest => {
      if (overlap === 'allow' && group !== undefined) throw invalidField('group', 'needs overlap "skip"')
      if (overlap === 'skip' && missed === 'all')
        throw invalidField(
          'overlap',
          'cannot be "skip" with missed "all", because it would skip the missed ticks',
        )
      const dedupGroup = overlap === 'skip' ? (group ?? UNNAMED_GROUP) : undefined
      return {
        topicPurpose: topic_purpose,
        topic,
        scheduleId: schedule_id,
        recurrence: recurrenceOf(timing, missed),
        // The write manager checks the size, because it knows the limits.
        message: { ...parseMessage(input, topic, ''), dedupGroup },
      }
    },
  ),
  response: Success({
    ...nextRun,
    changed: Flag('False if the same schedule already existed.'),
    warnings: Type.Optional(
      List(
        Type.String(),
        'Only at feature level 11, which accepts an ambiguous `cron` or `time_zone`: what to write instead.',
      ),
    ),
  }),
  example: {
    params: { topic: 'reports', schedule_id: 'nightly' },
    body: { cron: '0 3 * * *', time_zone: 'Europe/Berlin', message: 'sales' },
  },
  errors: ['MESSAGE_TOO_LARGE', 'SCHEDULE_LIMIT', 'PARTITION_LIMIT', 'NOT_ENOUGH_BROKERS'],
})
