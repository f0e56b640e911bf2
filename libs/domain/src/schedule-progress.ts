import { countCronTicks } from './cron-ticks.js'
import { hourlyTicksOf, nextTick, type Recurrence } from './recurrence.js'
import type { ScheduledMessage, ScheduleProgress } from './scheduled-message.js'

export const SCHEDULE_STATES = ['active', 'paused', 'finished'] as const
export type ScheduleState = (typeof SCHEDULE_STATES)[number]

/** The due time of a paused or finished schedule. Released clients need a valid date. */
const NEVER = Date.UTC(9999, 11, 31)

export function hasNextTick({ dueAt }: Pick<ScheduledMessage, 'dueAt'>): boolean {
  return dueAt < NEVER
}

export function scheduleStateOf(schedule: ScheduledMessage, now: number): ScheduleState {
  if (hasNextTick(schedule)) return 'active'
  const { recurrence, progress } = schedule.details
  return progress?.isPaused === true && isInBounds(recurrence!, progress, now) ? 'paused' : 'finished'
}

/** Returns a schedule's first tick after a time, regardless of its end, its limit and a pause. */
export function tickAfter({ details }: ScheduledMessage, after: number): number {
  return nextTick(details.recurrence!, after, details.progress?.anchorAt) ?? NEVER
}

/** Returns the newest of the ticks that a due tick's message stands for. */
export function newestMissedTick(tick: ScheduledMessage, now: number): number {
  const until = standsUntil(tick, now)
  let newest = tick.dueAt
  // A binary search, because an outage can span millions of ticks. There is none in (bound, until].
  for (let bound = until; newest < bound;) {
    const next = tickAfter(tick, newest)
    if (next > until) break
    const middle = Math.floor((next + bound) / 2)
    const later = tickAfter(tick, middle)
    if (later > until) bound = middle
    newest = later > until ? next : Math.max(later, next)
  }
  return newest
}

/** Counts the ticks that a due tick's message stands for besides its own. Yields the count of each day, or of a part of one. */
export function* countMissedTicks(tick: ScheduledMessage, now: number): Generator<number, void> {
  const { cron, timeZone, everyMs } = tick.details.recurrence!
  const until = standsUntil(tick, now)
  // Computing a cron tick is slow, and no two are less than a second apart.
  if (everyMs === undefined && until - tick.dueAt < 1000) return
  for (let tickAt = tickAfter(tick, tick.dueAt); tickAt <= until;) {
    const { count, countedTo } =
      everyMs === undefined
        ? countCronTicks(cron, timeZone, { tickAt, until })
        : { count: Math.floor((until - tickAt) / everyMs) + 1, countedTo: until }
    yield count
    tickAt = tickAfter(tick, countedTo)
  }
}

/**
 * Returns the time up to which a due tick's message stands for later ticks. The last tick that `limit` allows has no
 * successors, so it stands only for itself.
 */
function standsUntil({ dueAt, details }: ScheduledMessage, now: number): number {
  const { missed, endAt = Infinity, limit = Infinity } = details.recurrence!
  return missed !== 'one' || (details.progress?.tickCount ?? 0) + 1 >= limit ? dueAt : Math.min(now, endAt)
}

/** Makes `tickAt` a schedule's next tick, unless the schedule is paused or would exceed its end or its limit. */
export function withNextTick(schedule: ScheduledMessage, tickAt: number): ScheduledMessage {
  const { recurrence, progress, setBy } = schedule.details
  const dueAt = progress?.isPaused !== true && isInBounds(recurrence!, progress, tickAt) ? tickAt : NEVER
  if (setBy?.hourlyTicks === undefined) return { ...schedule, dueAt }
  // Only active schedules count towards the rate limit of their access key.
  const hourlyTicks = hasNextTick({ dueAt }) ? setBy.hourlyTicks || hourlyTicksOf(recurrence!) : 0
  return { ...schedule, dueAt, details: { ...schedule.details, setBy: { ...setBy, hourlyTicks } } }
}

export function withProgress(schedule: ScheduledMessage, change: ScheduleProgress): ScheduledMessage {
  const { details } = schedule
  return { ...schedule, details: { ...details, progress: { ...details.progress, ...change } } }
}

function isInBounds(
  { endAt = Infinity, limit = Infinity }: Recurrence,
  progress: ScheduleProgress | undefined,
  tickAt: number,
): boolean {
  return tickAt <= endAt && (progress?.tickCount ?? 0) < limit
}
