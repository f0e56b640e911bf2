import { hasTrailingYear, type Recurrence } from './recurrence.js'
import { timeZoneIdOf } from './time-zone.js'

const WEEKDAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday']

/** The fields before the weekday, in order. A step is even if it divides `period`. Months differ in length. */
const FIELDS = [
  { name: 'second', within: 'minute', period: 60 },
  { name: 'minute', within: 'hour', period: 60 },
  { name: 'hour', within: 'day', period: 24 },
  { name: 'day', within: 'month', period: 1 },
  { name: 'month', within: 'year', period: 12 },
]

/** Describes how each ambiguous part of a schedule was read. The schedule must have passed `checkRecurrence`. */
export function recurrenceWarnings({ cron, timeZone }: Recurrence): readonly string[] {
  return [...(cron.startsWith('@') ? [] : cronWarnings(cron)), ...zoneWarnings(timeZone)]
}

function* zoneWarnings(timeZone: string): Generator<string> {
  const [, sign, hours] = /^Etc\/GMT([+-])([1-9]\d?)$/i.exec(timeZone) ?? []
  if (hours !== undefined)
    yield `The time zone ${timeZone} was read as UTC${sign === '+' ? '-' : '+'}${hours.padStart(2, '0')}:00, which is ${sign === '+' ? 'behind' : 'ahead of'} UTC, because Etc/GMT names invert the sign. Use a name such as America/New_York.`
  if (!/^[a-z]{2,3}t$/i.test(timeZone)) return
  const resolved = timeZoneIdOf(timeZone)
  if (resolved === 'UTC') return
  const note = /^[EMH]ST$/i.test(timeZone) ? ', without daylight saving time' : ''
  yield `The time zone abbreviation ${timeZone} was read as ${resolved}${note}. Use a full IANA name, such as Europe/London or America/New_York.`
}

function* cronWarnings(cron: string): Generator<string> {
  const given = cron.split(/\s+/)
  const fields = given.length === 5 ? ['0', ...given] : given
  const [second, minute, hour, day, , weekday] = fields as [string, string, string, string, string, string]
  if (hasTrailingYear(cron)) {
    const hours = isAny(hour) ? 'every hour' : `hour ${hour}`
    yield `The cron expression "${cron}" was read with the seconds first: it ticks at second ${second} of minute ${minute} of ${hours}. If it comes from Amazon EventBridge, remove the year: "${given.slice(0, 5).join(' ')}".`
    return
  }
  if ([second, minute, hour].includes('?'))
    yield `The "?" in the time fields of "${cron}" was read as "*", which matches every value. Use "*" or a number.`
  if (!isAny(day) && !isAny(weekday) && !weekday.startsWith('+'))
    yield `The cron expression "${cron}" ticks when either the day of the month or the weekday matches. To require both, write the weekday as "+${weekday}".`
  // Unix cron has none of these characters, and Quartz has no weekday 0.
  const isQuartz = day === '?' || /[L#]/i.test(weekday)
  const numbers = Array.from(weekday.matchAll(/(?<![#/\d])\d+/g), ([digits]) => Number(digits))
  const [first] = numbers
  if (isQuartz && first !== undefined && !numbers.includes(0))
    yield `The weekday ${first} in "${cron}" was read as ${WEEKDAYS[first % 7]!}, but Quartz and Amazon EventBridge read it as ${WEEKDAYS[first - 1]!}. Use names such as MON.`
  for (const [i, { name, within, period }] of FIELDS.entries()) {
    const [, step] = /^(?:\*|\d+)\/(\d+)$/.exec(fields[i]!) ?? []
    if (step !== undefined && period % Number(step) !== 0)
      yield `The step ${fields[i]!} in "${cron}" restarts every ${within}, so the ticks are not always ${step} ${name}s apart. If that is intended, list the ${name}s instead.`
  }
}

function isAny(field: string): boolean {
  return field === '*' || field === '?'
}
