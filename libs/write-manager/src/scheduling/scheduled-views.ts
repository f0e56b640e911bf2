import { formatJobId, type ResponseOf, scheduledContentOf, type ScheduleSet } from '@sluice/contracts'
import {
  FilterMatcher,
  dueRecord,
  hadFeature,
  type ScheduledMessage,
  scheduleStateOf,
  toJobOptionFields,
  UNNAMED_GROUP,
  withEitherMark,
} from '@sluice/domain'
import { asBuffer, endedWithin } from '@sluice/foundation'
import {
  accessKeyStatus,
  awaitedGroups,
  type MetadataState,
  runnerChoices,
  runnersOf,
} from '@sluice/metadata'
import type { ScanParts } from './schedule-scan.js'

type View = ResponseOf<'listScheduled'>['messages'][number]

const REFRESH_MS = 1000

export async function viewsOf(
  parts: ScanParts,
  topic: string,
  messages: readonly ScheduledMessage[],
): Promise<View[]> {
  // In stale metadata, a new key would look revoked, and a new group missing.
  // The list must stay available without a metadata leader.
  if (messages.some(({ details }) => (details.setBy?.keyId ?? details.dedupGroup) !== undefined))
    await endedWithin([parts.cluster.metadata.refresh()], REFRESH_MS)
  return messages.map((message) => fullViewOf(parts, topic, message))
}

export function fullViewOf(
  { cluster: { metadata }, clock }: ScanParts,
  topic: string,
  message: ScheduledMessage,
): View {
  const { recurrence, dedupGroup, setBy } = message.details
  if (recurrence === undefined) return viewOf(message)
  const key = setBy?.keyId !== undefined && {
    key_id: setBy.keyId,
    status: accessKeyStatus(metadata.state.accessKey(setBy.keyId), clock.now()),
  }
  // A listed schedule can be set again. The managers of the previous level reject the mark.
  const needsMark = hadFeature(metadata.state.settings.featureLevel, 'unambiguousSchedules')
  return {
    ...viewOf(message),
    ...(needsMark && { cron: withEitherMark(recurrence.cron) }),
    ...nextRunOf({ dueAt: message.dueAt, state: scheduleStateOf(message, clock.now()) }),
    ...controlFields(topic, message),
    ...(dedupGroup !== undefined && { overlap: 'skip', ...awaitedFields(metadata.state, topic, message) }),
    ...(setBy && { set_by: { name: setBy.name, ...key } }),
  }
}

export function nextRunOf({
  dueAt,
  state = 'active',
}: Omit<ScheduleSet, 'isChanged'>): Pick<ResponseOf<'setSchedule'>, 'deliver_at' | 'state' | 'next_run_at'> {
  return { deliver_at: dueAt, state, ...(state === 'active' && { next_run_at: dueAt }) }
}

function controlFields(
  topic: string,
  { details: { recurrence, progress } }: ScheduledMessage,
): Partial<View> {
  const { everyMs, startAt, endAt, limit } = recurrence!
  const run = progress?.lastRun
  return {
    ...(everyMs !== undefined && { every_ms: everyMs }),
    ...(startAt !== undefined && { start_at: startAt }),
    ...(endAt !== undefined && { end_at: endAt }),
    ...(limit !== undefined && { limit }),
    ...(progress && { tick_count: progress.tickCount ?? 0 }),
    ...(run && {
      last_run: { published_at: run.timestamp, job_id: formatJobId({ kind: 'stored', ...run }, topic) },
    }),
  }
}

/** Returns the groups that must finish a tick before the next one is sent. */
function awaitedFields(
  state: MetadataState,
  topic: string,
  tick: ScheduledMessage,
): { readonly awaited_groups: string[]; readonly unmatched?: true } {
  const ids = [...awaitedGroups(state, topic, tick.details.dedupGroup!).values()]
  const { key, headers } = dueRecord(tick, { now: tick.dueAt, idOf: () => undefined })
  const texts = Object.fromEntries(headers.map((header) => [header.key, asBuffer(header.value!).toString()]))
  const runners = runnersOf(runnerChoices(state, topic, ids), (filter) =>
    new FilterMatcher(filter).matches({ key, headers: texts }),
  )
  return {
    awaited_groups: runners.map(({ id }) => state.consumer(id)!.groupName!),
    ...(ids.length > 0 && runners.length === 0 && { unmatched: true }),
  }
}

export async function describeAwaited(
  { cluster: { metadata } }: ScanParts,
  topic: string,
  tick: ScheduledMessage,
): Promise<string> {
  const group = tick.details.dedupGroup!
  await endedWithin([metadata.refresh()], REFRESH_MS)
  const names = awaitedFields(metadata.state, topic, tick).awaited_groups
  if (names.length > 0) return `is unfinished in group ${names.join(' or ')}`
  return group === UNNAMED_GROUP
    ? "is waiting for the topic's first group"
    : `is waiting for group ${group}, which does not exist`
}

function viewOf(message: ScheduledMessage): View {
  const { recurrence, dedupGroup, expiresInMs, expiresAt } = message.details
  return {
    ...scheduledContentOf(message),
    ...(dedupGroup !== undefined && dedupGroup !== UNNAMED_GROUP && { group: dedupGroup }),
    ...(recurrence && { cron: recurrence.cron, time_zone: recurrence.timeZone, missed: recurrence.missed }),
    ...(expiresInMs !== undefined && { expires_in_ms: expiresInMs }),
    ...(expiresAt !== undefined && { expires_at: expiresAt }),
    ...toJobOptionFields(message.details.options),
  }
}
