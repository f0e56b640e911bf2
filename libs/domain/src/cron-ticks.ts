// The cron library only matches calendar fields, as if in UTC. `Temporal` maps those local times to instants.
import { Cron, CronPattern } from 'croner'
import { timeZoneIdOf } from './time-zone.js'

const DAY_MS = 86_400_000

/** Returns the first matching local time after another. Both are the epoch milliseconds of that date and time in UTC. */
type NextMatch = (afterLocalMs: number) => number | undefined

/**
 * Returns the first tick of a cron expression after a time in epoch milliseconds, if any. As in Unix cron, an expression
 * follows elapsed time if its hour field begins with a wildcard, and otherwise names times of day.
 * @throws if the expression or the time zone is invalid
 */
export function nextCronTick(cron: string, timeZone: string, after: number): number | undefined {
  // `sloppyRanges` accepts steps such as 0/15, as Quartz and Kubernetes do.
  const matches = new Cron(cron, { utcOffset: 0, sloppyRanges: true })
  const nextMatch: NextMatch = (afterLocalMs) => matches.nextRun(new Date(afterLocalMs))?.getTime()
  const start = zonedAt(Math.floor(after), timeZoneIdOf(timeZone))
  const followsElapsedTime = cron.toLowerCase() === '@hourly' || /^[*?]/.test(cron.split(/\s+/).at(-4) ?? '')
  return followsElapsedTime ? nextMatchingInstant(nextMatch, start) : nextTimeOfDay(nextMatch, start)
}

/**
 * Counts a tick and the later ones up to `until`, but only within the tick's local day and UTC offset.
 * @returns their number, and the time up to which they were counted
 */
export function countCronTicks(
  cron: string,
  timeZone: string,
  { tickAt, until }: Readonly<Record<'tickAt' | 'until', number>>,
): { readonly count: number; readonly countedTo: number } {
  const tick = zonedAt(tickAt, timeZoneIdOf(timeZone))
  const transitionAt = tick.subtract({ milliseconds: 1 }).getTimeZoneTransition('next')?.epochMilliseconds
  // A tick at a transition may stand for skipped times, even those of the previous day.
  if (transitionAt === tickAt) return { count: 1, countedTo: tickAt }
  const secondOfDay = (tick.hour * 60 + tick.minute) * 60 + tick.second
  const dayStart = tickAt - secondOfDay * 1000
  const countedTo = Math.min(until, dayStart + DAY_MS - 1, (transitionAt ?? Infinity) - 1)
  const pattern = new CronPattern(cron, undefined, { sloppyRanges: true })
  const endSecond = Math.floor((countedTo - dayStart) / 1000) + 1
  return { count: timesBefore(pattern, endSecond) - timesBefore(pattern, secondOfDay), countedTo }
}

/** Counts the times of day that match a pattern, before a second of the day. */
function timesBefore({ hour, minute, second }: CronPattern, secondOfDay: number): number {
  const count = (field: readonly number[], end?: number): number => field.slice(0, end).filter(Boolean).length
  const [hours, minutes] = [Math.floor(secondOfDay / 3600), Math.floor(secondOfDay / 60) % 60]
  const inLastMinute = minute[minutes] ? count(second, secondOfDay % 60) : 0
  const inLastHour = hour[hours] ? count(minute, minutes) * count(second) + inLastMinute : 0
  return count(hour, hours) * count(minute) * count(second) + inLastHour
}

/** A repeated local time ticks twice, and a skipped one does not tick. It searches each period with one offset in turn. */
function nextMatchingInstant(nextMatch: NextMatch, start: Temporal.ZonedDateTime): number | undefined {
  let [period, afterMs] = [start, start.epochMilliseconds]
  for (;;) {
    const offsetMs = offsetMsOf(period)
    const localMs = nextMatch(afterMs + offsetMs)
    if (localMs === undefined) return undefined
    const end = period.getTimeZoneTransition('next')
    if (end === null || localMs - offsetMs < end.epochMilliseconds) return localMs - offsetMs
    period = end
    afterMs = end.epochMilliseconds - 1
  }
}

/** A repeated local time ticks at its first occurrence, and a skipped one when the clocks go forward. */
function nextTimeOfDay(nextMatch: NextMatch, start: Temporal.ZonedDateTime): number | undefined {
  const first = firstReaching(start.toPlainDateTime(), start.timeZoneId)
  // While local times repeat, all of them up to the transition have already had their ticks.
  const latest = first.equals(start)
    ? start
    : first.getTimeZoneTransition('next')!.subtract({ milliseconds: 1 })
  const localMs = nextMatch(latest.epochMilliseconds + offsetMsOf(latest))
  if (localMs === undefined) return undefined
  return firstReaching(zonedAt(localMs, 'UTC').toPlainDateTime(), start.timeZoneId).epochMilliseconds
}

/** Returns the first instant at which a zone's clocks show this local time or a later one. */
function firstReaching(local: Temporal.PlainDateTime, timeZoneId: string): Temporal.ZonedDateTime {
  const earlier = local.toZonedDateTime(timeZoneId, { disambiguation: 'earlier' })
  return earlier.toPlainDateTime().equals(local) ? earlier : earlier.getTimeZoneTransition('next')!
}

function zonedAt(epochMs: number, timeZoneId: string): Temporal.ZonedDateTime {
  return Temporal.Instant.fromEpochMilliseconds(epochMs).toZonedDateTimeISO(timeZoneId)
}

function offsetMsOf({ offsetNanoseconds }: Temporal.ZonedDateTime): number {
  return offsetNanoseconds / 1e6
}
