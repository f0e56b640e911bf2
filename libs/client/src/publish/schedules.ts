import { types } from 'node:util'
import type { ClusterRequests } from '../requests/cluster-requests.js'
import { segmentOf } from '../requests/path-segment.js'
import type { Reply } from '../requests/request.js'
import { isCode } from '../sluice-error.js'
import { hintsFor } from '../unknown-options.js'
import { checker, integer, mustBe, oneOf, ofType } from '../value-checks.js'
import { warnOnce } from '../warn-once.js'
import type { Edit, EditQueue } from './edit-queue.js'
import { JOB_OPTION_NAMES, jobOptionFields } from './job-options.js'
import { optionsOfListed } from './listed-schedule.js'
import { encodeMessage, type Published, withJobOptions } from './outgoing-message.js'
import { entryOf } from './produce-body.js'
import { checkPublishOptions, PUBLISH_OPTIONS } from './publish-options.js'
import { type ScheduleStatus, scheduleStatusOf } from './schedule-list.js'
import type { ScheduleOptions } from './schedule-options.js'

/** The result of `runSchedule()`, which `job()` accepts. */
export interface ScheduleRun extends Omit<Published, 'duplicate'> {
  /** True if `overlap: 'skip'` prevented the run. The position is then that of the unfinished previous run. */
  readonly skipped: boolean
  /** Why the run was skipped. It names the groups that the schedule waits for. */
  readonly reason?: string
}

/** The result of `schedule()`, `pauseSchedule()` and `resumeSchedule()`. */
export interface Schedule extends ScheduleStatus {
  /** False if the call had no effect, for example because the same schedule already existed. */
  readonly changed: boolean
  /** Only at feature level 11, which accepts an ambiguous `cron` or `timeZone`: what to write instead. */
  readonly warnings?: readonly string[]
}

const EVERY_MS = { min: 100, max: 366 * 86_400_000 }

const time = mustBe(
  'a valid Date or milliseconds since the epoch',
  (value) => (types.isDate(value) || typeof value === 'number') && Number.isFinite(Number(value)),
)

const checkScheduleOptions = checker(
  'schedule()',
  {
    cron: ofType('string'),
    every: integer(EVERY_MS.min, EVERY_MS.max),
    startAt: time,
    endAt: time,
    limit: integer(1, Infinity),
    timeZone: ofType('string'),
    missed: oneOf('one', 'all', 'none'),
    overlap: oneOf('allow', 'skip'),
    group: ofType('string'),
    expiresInMs: integer(1, EVERY_MS.max),
    key: undefined,
    headers: undefined,
    value: undefined,
    tombstone: undefined,
    ...Object.fromEntries(Array.from(JOB_OPTION_NAMES, (name) => [name, undefined])),
  },
  {
    data: 'Pass the value as the last argument.',
    ...hintsFor({
      '"cron"': ['pattern'],
      '"timeZone"': ['tz'],
      '"startAt"': ['startDate'],
      '"endAt"': ['endDate'],
      '"limit" minus that count': ['count'],
    }),
  },
)

export interface ScheduledId {
  readonly topic: string
  readonly id: string
}

/** @throws TypeError, SluiceError */
export async function setSchedule(
  requests: ClusterRequests,
  target: ScheduledId,
  given: { readonly options: ScheduleOptions; readonly value: unknown },
  edits: EditQueue,
): Promise<Schedule> {
  const options = optionsOfListed(given.options, given.value !== undefined)
  checkScheduleOptions(options)
  const { value: ownValue = '' } = options
  const { value = ownValue } = given
  const { cron, every, startAt, endAt, limit, timeZone, missed, group, key, headers, tombstone } = options
  checkPublishOptions({ key, headers, tombstone }, PUBLISH_OPTIONS)
  const message = withJobOptions(
    encodeMessage(value, { key, headers, tombstone }, undefined),
    jobOptionFields(options),
  )
  const path = pathOf('schedules', target)
  const body = {
    ...(JSON.parse(entryOf(message)) as object),
    cron,
    every_ms: every ?? undefined,
    start_at: wholeMs(startAt),
    end_at: wholeMs(endAt),
    limit: limit ?? undefined,
    expires_in_ms: options.expiresInMs ?? undefined,
    time_zone: timeZone,
    missed,
    overlap: options.overlap ?? undefined,
    group,
  }
  const response = await edits.add(editOf('schedules', target), (deadline) =>
    requests.purposes.naming([target.topic], body, (fields) =>
      requests.send('PUT', path, fields, requests.startup.forSetup(deadline)),
    ),
  )
  const warnings = response['warnings'] as Schedule['warnings']
  for (const warning of warnings ?? [])
    warnOnce(
      warning,
      () => `(First seen in schedule ${JSON.stringify(target.id)} of topic ${target.topic}.)`,
      {
        code: 'SLUICE_AMBIGUOUS_SCHEDULE',
        // Schedules per tenant often differ only in their numbers.
        key: warning.replaceAll(/\d+/g, '0'),
      },
    )
  return { ...scheduleOf(response), ...(warnings && { warnings }) }
}

/** @throws SluiceError */
export async function switchSchedule(
  requests: ClusterRequests,
  action: 'pause' | 'resume',
  target: ScheduledId,
  edits: EditQueue,
): Promise<Schedule> {
  const path = `${pathOf('schedules', target)}/${action}`
  return scheduleOf(
    await edits.add(editOf('schedules', target), (deadline) => requests.post(path, {}, { deadline })),
  )
}

function scheduleOf(response: Reply): Schedule {
  return { ...scheduleStatusOf(response), changed: response['changed'] === true }
}

function wholeMs(at: Date | number | null = null): number | undefined {
  return at === null ? undefined : Math.ceil(Number(at))
}

/** @throws SluiceError */
export async function runSchedule(
  requests: ClusterRequests,
  target: ScheduledId,
  edits: EditQueue,
): Promise<ScheduleRun> {
  const path = `${pathOf('schedules', target)}/run`
  const response = await edits.add(editOf('schedules', target), (deadline) =>
    requests.post(path, {}, { deadline }),
  )
  const { partition, offset, timestamp, skipped, reason } = response as unknown as ScheduleRun
  return {
    partition,
    offset,
    timestamp,
    durability: 'quorum',
    skipped,
    ...(reason !== undefined && { reason }),
  }
}

/** Cancels a delayed message or deletes a schedule. Returns false if it was not waiting. @throws SluiceError */
export async function removeScheduled(
  requests: ClusterRequests,
  kind: 'scheduled' | 'schedules',
  { after, ...target }: ScheduledId & Pick<Edit, 'after'>,
  edits: EditQueue,
): Promise<boolean> {
  try {
    const path = pathOf(kind, target)
    const response = await edits.add({ ...editOf(kind, target), after }, (deadline) =>
      requests.send('DELETE', path, undefined, { deadline }),
    )
    return (response['cancelled'] ?? response['deleted']) === true
  } catch (error) {
    // A topic is created by its first message, so nothing can be waiting.
    if (isCode(error, 'TOPIC_NOT_FOUND')) return false
    throw error
  }
}

export function editOf(kind: 'scheduled' | 'schedules', { topic, id }: ScheduledId): Edit {
  return { lane: `${kind}/${topic}`, id }
}

function pathOf(kind: string, { topic, id }: ScheduledId): string {
  return `topics/${segmentOf(topic, 'topic')}/${kind}/${segmentOf(id, 'id')}`
}
