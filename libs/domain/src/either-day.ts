// An expression that restricts both the day of the month and the weekday ticks when either matches. Users confirm that
// with a "|" before the weekday. The mark changes no tick, so it is not stored.
import { BrokerError } from './errors.js'

const MARK = /(?<=\s)\|(?=\S+$)/

/** Returns whether an expression without the mark ticks when either its day or its weekday matches. */
export function ticksOnEitherDay(cron: string): boolean {
  const fields = cron.split(/\s+/)
  if (fields.length < 5) return false
  const [day, , weekday] = fields.slice(-3) as [string, string, string]
  return !isAnyValue(day) && !isAnyValue(weekday) && !weekday.startsWith('+')
}

/** Returns whether the cron library treats a field as unrestricted. */
export function isAnyValue(field: string): boolean {
  return /^[*?](?:,|$)/.test(field)
}

/** Returns the stored form of an expression. @throws BrokerError INVALID_REQUEST if the mark would have no effect */
export function withoutEitherMark(cron: string): string {
  const stored = cron.replace(MARK, '')
  if (stored === cron || ticksOnEitherDay(stored)) return stored
  throw new BrokerError(
    'INVALID_REQUEST',
    `cron ${JSON.stringify(cron)} has a "|", which needs both a day of the month and a weekday, without "+". Remove it`,
    { field: 'cron' },
  )
}

/** Returns a stored expression in the form in which it can be set again. */
export function withEitherMark(cron: string): string {
  return ticksOnEitherDay(cron) ? cron.replace(/\S+$/, '|$&') : cron
}
