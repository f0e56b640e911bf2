import { messageOf } from '@sluice/foundation'
import { CronPattern } from 'croner'
import { nextCronTick } from './cron-ticks.js'
import { BrokerError } from './errors.js'
import { timeZoneIdOf } from './time-zone.js'

/** What a schedule sends for the ticks that an outage made it miss: one message, one for each tick, or none. */
export const MISSED_TICKS = ['one', 'all', 'none'] as const

export interface Recurrence {
  /** A cron expression, or the `intervalText` of `everyMs`. */
  readonly cron: string
  /** An IANA time zone, such as `Europe/Berlin`, or an offset, such as `+02:00`. */
  readonly timeZone: string
  readonly missed: (typeof MISSED_TICKS)[number]
  readonly everyMs?: number | undefined
  /** `startAt` and `endAt` are inclusive. */
  readonly startAt?: number | undefined
  readonly endAt?: number | undefined
  /** The maximum number of ticks. */
  readonly limit?: number | undefined
}

const START_AT_MAX = Date.UTC(3000, 0)

/** Returns whether a time zone is `+00:00` or one of the IANA names of UTC, such as `Etc/UTC` or `GMT`. */
export function isUtc(timeZone: string): boolean {
  return (
    timeZone === '+00:00' || /^(?:Etc\/)?(?:UTC|UCT|Universal|Zulu|Greenwich|GMT(?:[+-]?0)?)$/i.test(timeZone)
  )
}

/** Five or six fields, or a name such as `@daily`. The cron library also accepts a year or a date, which do not recur. */
const RECURRING = /^(?:@[a-z]+|[^\s:]+(?:\s+[^\s:]+){4,5})$/i

/** Recognises Amazon EventBridge's six fields, from the minute to the year, by the `?` in one of their day fields. */
export function hasTrailingYear(cron: string): boolean {
  const fields = cron.split(/\s+/)
  return fields.length === 6 && (fields[2] === '?' || fields[4] === '?')
}

/**
 * Returns the first tick after a time in epoch milliseconds, if any, regardless of `endAt` and `limit`.
 * @param anchorAt the time from which an interval without `startAt` is counted
 */
export function nextTick(recurrence: Recurrence, after: number, anchorAt = after): number | undefined {
  const { cron, timeZone, everyMs, startAt } = recurrence
  const from = startAt === undefined ? after : Math.max(after, startAt - 1)
  if (everyMs === undefined) return nextCronTick(cron, timeZone, from)
  const origin = startAt ?? anchorAt
  return origin + (Math.floor((from - origin) / everyMs) + 1) * everyMs
}

/** Counts the ticks of a valid schedule in an hour in which it ticks. */
export function hourlyTicksOf({ cron, everyMs }: Recurrence): number {
  if (everyMs !== undefined) return Math.ceil(3_600_000 / everyMs)
  const { second, minute } = new CronPattern(cron, undefined, { sloppyRanges: true })
  return second.filter(Boolean).length * minute.filter(Boolean).length
}

/** Validates a schedule, and returns its `nextTick` after `now`. @throws BrokerError INVALID_REQUEST */
export function checkRecurrence(recurrence: Recurrence, now: number): number {
  const { everyMs, startAt = 0, endAt = Infinity } = recurrence
  if (startAt >= START_AT_MAX) throw invalid('start_at', 'must be before the year 3000')
  // An end that has passed is never an error, because services set their schedules at every start.
  if (now < endAt && endAt < startAt) throw invalid('end_at', 'must not be before start_at')
  return everyMs === undefined ? checkCron(recurrence, now) : nextTick(recurrence, now)!
}

function checkCron(recurrence: Recurrence, now: number): number {
  const { cron, timeZone } = recurrence
  try {
    timeZoneIdOf(timeZone)
  } catch {
    throw invalid(
      'time_zone',
      `must be an IANA time zone such as Europe/Berlin, not ${JSON.stringify(timeZone)}`,
    )
  }
  const quoted = JSON.stringify(cron)
  if (!RECURRING.test(cron))
    throw invalid(
      'cron',
      `must have five fields, such as "0 3 * * *", or six with the seconds first, not ${quoted}`,
    )
  let tick: number | undefined
  try {
    tick = nextTick(recurrence, now)
  } catch (error) {
    const advice = hasTrailingYear(cron)
      ? ' (six fields start with the seconds; remove the year from an Amazon EventBridge expression)'
      : ''
    throw invalid('cron', `${quoted} is invalid: ${messageOf(error).replace('CronPattern: ', '')}${advice}`)
  }
  if (tick === undefined) throw invalid('cron', `${quoted} matches no date`)
  return tick
}

function invalid(field: string, problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} ${problem}`, { field })
}
