import {
  hasNextTick,
  isUtc,
  type LastRun,
  type ScheduledMessage,
  tickAfter,
  withNextTick,
  withProgress,
} from '@sluice/domain'

/** A clock that is set back by less repeats no tick. A larger step is a correction, as in cron. */
export const CORRECTION_MS_MIN = 3 * 3_600_000
/** A tick counts as missed if it is published at least this many milliseconds late. */
const MISSED_AFTER_MS = 60_000

/**
 * Gives a schedule a new definition. It keeps its count, its pause and its last run, and also its pending tick unless the
 * times of its ticks change. A service that sets its schedules at every start thus neither skips nor repeats a tick.
 */
export function redefined(
  known: ScheduledMessage | undefined,
  wanted: ScheduledMessage,
  now: number,
): ScheduledMessage {
  const { recurrence: before, progress } = known?.details ?? {}
  const { cron, timeZone, startAt, everyMs } = wanted.details.recurrence!
  const hasSamePattern = before?.cron === cron && isSameZone(before.timeZone, timeZone, [now, known!.dueAt])
  const keepsTick = hasSamePattern && before.startAt === startAt && hasNextTick(known!)
  if ((progress ?? wanted.details.progress) === undefined)
    return keepsTick ? { ...wanted, dueAt: known!.dueAt } : wanted
  const schedule = withProgress(wanted, known === undefined ? { createdAt: now } : { ...progress })
  if (keepsTick) return withNextTick(schedule, known!.dueAt)
  // The write manager has already computed this tick, which is slow for a cron expression.
  if (known === undefined && everyMs === undefined) return withNextTick(schedule, wanted.dueAt)
  const anchorAt = everyMs && (startAt ?? (hasSamePattern ? progress?.anchorAt : now))
  return plannedFrom(withProgress(schedule, { anchorAt }), now)
}

/**
 * Earlier versions stored the zone `+00:00`, which now arrives as `UTC`, and a zone such as `Etc/GMT-3` for a BullMQ
 * scheduler, which now arrives as an offset. Zones that agree both now and at the pending tick do not move that tick.
 */
function isSameZone(first: string, second: string, times: readonly number[]): boolean {
  if (first === second || (isUtc(first) && isUtc(second))) return true
  const localTimesIn = (timeZone: string): string =>
    times.map((time) => new Date(time).toLocaleString('en', { timeZone })).join()
  return [first, second].some((zone) => /^[+-]/.test(zone)) && localTimesIn(first) === localTimesIn(second)
}

/** Returns the schedule itself if nothing changes. The ticks of a pause are dropped. */
export function withPause(schedule: ScheduledMessage, isPaused: boolean, now: number): ScheduledMessage {
  const isChanged = isPaused !== (schedule.details.progress?.isPaused === true)
  return isChanged ? plannedFrom(withProgress(schedule, { isPaused: isPaused || undefined }), now) : schedule
}

/** Decides whether a due tick is sent, and plans the next one. */
export function planTick(
  tick: ScheduledMessage,
  now: number,
): { readonly isSent: boolean; readonly next: ScheduledMessage } {
  const { dueAt, details } = tick
  const { missed } = details.recurrence!
  const isSent = missed !== 'none' || now - dueAt < MISSED_AFTER_MS
  const after = Math.max({ one: now, all: dueAt, none: now - MISSED_AFTER_MS }[missed], dueAt)
  const tickCount = (details.progress?.tickCount ?? 0) + Number(isSent)
  const schedule = withProgress(tick, { tickCount, tickedTo: after })
  return { isSent, next: withNextTick(schedule, tickAfter(schedule, after)) }
}

/** Returns the schedule itself if it already has this run or a later one. */
export function withRun(schedule: ScheduledMessage, run: LastRun, now: number): ScheduledMessage {
  const last = schedule.details.progress?.lastRun
  const isNewer =
    last === undefined ||
    (last.partition === run.partition && last.timestamp === run.timestamp
      ? last.offset < run.offset
      : last.timestamp <= run.timestamp || isFromWrongClock(last.timestamp, now))
  return isNewer ? withProgress(schedule, { lastRun: run }) : schedule
}

/** An earlier leader's clock may have been slightly ahead, and its last tick must not be repeated. */
function plannedFrom(schedule: ScheduledMessage, now: number): ScheduledMessage {
  const { createdAt = now, tickedTo = createdAt } = schedule.details.progress!
  const after = isFromWrongClock(tickedTo, now) ? now : Math.max(tickedTo, now)
  // Computing a tick is slow, and services also set their paused and finished schedules at every start.
  const earliest = withNextTick(schedule, after)
  return hasNextTick(earliest) ? withNextTick(earliest, tickAfter(schedule, after)) : earliest
}

function isFromWrongClock(recordedAt: number, now: number): boolean {
  return recordedAt - now >= CORRECTION_MS_MIN
}
