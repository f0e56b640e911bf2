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

/**
 * Returns the newest of the ticks that a due tick's message stands for. The last tick that `limit` allows has no
 * successors, so it stands only for itself.
 */
export function newestMissedTick(tick: ScheduledMessage, now: number): number {
  const { missed, endAt = Infinity, limit = Infinity } = tick.details.recurrence!
  if (missed !== 'one' || (tick.details.progress?.tickCount ?? 0) + 1 >= limit) return tick.dueAt
  const until = Math.min(now, endAt)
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
