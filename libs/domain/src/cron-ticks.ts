// The cron library only matches calendar fields, as if in UTC. `Temporal` maps those local times to instants.
import { Cron } from 'croner'
import { timeZoneIdOf } from './time-zone.js'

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
