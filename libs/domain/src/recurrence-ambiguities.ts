import { isAnyValue, ticksOnEitherDay, withoutEitherMark } from './either-day.js'
import { hasTrailingYear, type Recurrence } from './recurrence.js'
import { timeZoneIdOf } from './time-zone.js'

/** A part of a schedule that other schedulers read differently, or that rarely means what it seems to. */
export interface Ambiguity {
  readonly field: 'cron' | 'time_zone'
  /** Says what to write for each meaning. */
  readonly message: string
}

const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT']
const WEEKDAY_NUMBER = /(?<![#/\d])\d+/g

/** The fields before the weekday, in order. A step is even if it divides `period`. Months differ in length. */
const FIELDS = [
  { name: 'second', within: 'minute', period: 60, min: 0, max: 59, unit: 's' },
  { name: 'minute', within: 'hour', period: 60, min: 0, max: 59, unit: 'm' },
  { name: 'hour', within: 'day', period: 24, min: 0, max: 23, unit: 'h' },
  { name: 'day', within: 'month', period: 1, min: 1, max: 31, unit: 'd' },
  { name: 'month', within: 'year', period: 12, min: 1, max: 12, unit: undefined },
]

/** Lists the ambiguous parts of a schedule as its user wrote it. Its stored form must have passed `checkRecurrence`. */
export function ambiguitiesOf({ cron, timeZone }: Recurrence): readonly Ambiguity[] {
  const inCron = cron.startsWith('@') ? [] : [...cronAmbiguities(cron)]
  return [
    ...inCron.map((message) => ({ field: 'cron' as const, message })),
    ...Array.from(zoneAmbiguities(timeZone), (message) => ({ field: 'time_zone' as const, message })),
  ]
}

function* zoneAmbiguities(timeZone: string): Generator<string> {
  const [, sign, hours] = /^Etc\/GMT([+-])([1-9]\d?)$/i.exec(timeZone) ?? []
  if (hours !== undefined) {
    const size = `${hours.padStart(2, '0')}:00`
    yield `The time zone ${timeZone} is ${sign === '+' ? 'behind' : 'ahead of'} UTC, because Etc/GMT names invert the sign. Write "${sign === '+' ? '-' : '+'}${size}" for that, "${sign!}${size}" for the opposite, or a name such as America/New_York.`
  }
  if (!/^[a-z]{2,3}t$/i.test(timeZone)) return
  const resolved = timeZoneIdOf(timeZone)
  if (resolved === 'UTC') return
  const note = /^[EMH]ST$/i.test(timeZone) ? ', which has no daylight saving time' : ''
  yield `The time zone abbreviation ${timeZone} stands for "${resolved}"${note}. Write that, or another full IANA name, such as Europe/London or America/New_York.`
}

function* cronAmbiguities(cron: string): Generator<string> {
  const given = cron.split(/\s+/)
  const fields = given.length === 5 ? ['0', ...given] : given
  const [second, minute, hour, day, , weekday] = fields as [string, string, string, string, string, string]
  const replacing = (index: number, text: string): string =>
    `"${fields.with(index, text).slice(-given.length).join(' ')}"`
  if (hasTrailingYear(cron)) {
    const hours = isAnyValue(hour) ? 'every hour' : `hour ${hour}`
    yield `The cron expression "${cron}" has six fields, so it starts with the seconds, and means second ${second} of minute ${minute} of ${hours}. Write "${cron.replaceAll('?', '*')}" for that. If it comes from Amazon EventBridge, remove the year: "${given.slice(0, 5).join(' ')}".`
    return
  }
  if ([second, minute, hour].includes('?'))
    yield `The "?" in the time fields of "${cron}" matches every value, but in some schedulers only the time of the start. Write "${cron.replaceAll('?', '*')}", or a number.`
  if (withoutEitherMark(cron) === cron && ticksOnEitherDay(cron))
    yield `The cron expression "${cron}" has both a day of the month and a weekday. Write ${replacing(5, `+${weekday}`)} to require both, or ${replacing(5, `|${weekday}`)} to tick when either matches.`
  // Unix cron has none of these characters, and Quartz has no weekday 0.
  const isQuartz = day === '?' || /[L#]/i.test(weekday)
  const numbers = Array.from(weekday.matchAll(WEEKDAY_NUMBER), ([digits]) => Number(digits))
  if (isQuartz && numbers.length > 0 && !numbers.includes(0)) {
    const named = (sunday: number): string =>
      replacing(
        5,
        weekday.replace(WEEKDAY_NUMBER, (digits) => WEEKDAYS[(Number(digits) - sunday) % 7]!),
      )
    yield `The weekday numbers in "${cron}" differ between schedulers. Write ${named(0)} as in Unix cron, or ${named(1)} as in Quartz and Amazon EventBridge.`
  }
  for (const [i, { name, within, period, min, max, unit }] of FIELDS.entries()) {
    const [, start, digits] = /^(\*|\d+)\/(\d+)$/.exec(fields[i]!) ?? []
    const [first, step] = [start === '*' ? min : Number(start), Number(digits)]
    if (digits === undefined || period % step === 0) continue
    const values = Array.from({ length: Math.floor((max - first) / step) + 1 }, (_, n) => first + n * step)
    const interval = unit === undefined ? '' : `, or "@every ${step}${unit}" for a fixed interval`
    yield `The step ${fields[i]!} in "${cron}" restarts every ${within}, so the ticks are not always ${step} ${name}s apart. Write ${replacing(i, values.join(','))} for those times${interval}.`
  }
}
