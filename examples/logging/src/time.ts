/** Within these years, the unit of a number since the epoch follows from its size. */
const EARLIEST = Date.UTC(1980, 0)
const LATEST = Date.UTC(2100, 0)

const NUMBER = /^\d+(?:\.\d+)?$/
const DATE = String.raw`(?<date>\d{4}[-/]\d\d[-/]\d\d)`
const CLOCK = String.raw`(?<clock>\d\d:\d\d)(?::(?<seconds>\d\d)(?:[.,](?<fraction>\d+))?)?`
const OFFSET = String.raw`(?<zoneHours>[+-]\d\d)(?::?(?<zoneMinutes>\d\d))?`
/** Go and Java add the zone's name after the offset. */
const ZONE = String.raw`Z|UTC|GMT|${OFFSET}(?: [a-z]{2,5}|\[[\w/+-]+\])?`
const DATE_TIME = new RegExp(`^${DATE}(?:[T ]${CLOCK}(?: ?(?:${ZONE}))?)?$`, 'i')

export const TIME_FORMS =
  'Use a time from 1980 to 2099 in one of these forms: 2026-12-26, 2026-12-26 03:12:18, ' +
  '2026-12-26T03:12:18.250Z, 2026-12-26T03:12:18+0530, or seconds or milliseconds since the epoch (also micro- and nanoseconds). ' +
  'A time without a zone is UTC.'

/** Returns milliseconds since the epoch, or `undefined` if the value is not one of the `TIME_FORMS`. */
export function parseTime(value: unknown): number | undefined {
  if (typeof value === 'number')
    return [value, ...[value * 1e3, value / 1e3, value / 1e6].map(Math.round)].find(isInRange)
  if (typeof value !== 'string') return undefined
  const text = value.trim()
  return NUMBER.test(text) ? parseTime(Number(text)) : [parseDateTime(text)].find(isInRange)
}

function isInRange(ms: number): boolean {
  return ms >= EARLIEST && ms <= LATEST
}

/** Returns NaN for an invalid date or time. */
function parseDateTime(text: string): number {
  const parts = DATE_TIME.exec(text)?.groups
  if (parts === undefined) return NaN
  const { clock = '00:00', seconds = '00', fraction = '', zoneHours = '+00', zoneMinutes = '00' } = parts
  const date = parts['date']!.replaceAll('/', '-')
  // Date.parse turns February 30 into a day in March.
  if (new Date(date).getUTCDate() !== Number(date.slice(-2))) return NaN
  const ms = fraction.padEnd(3, '0').slice(0, 3)
  return Date.parse(`${date}T${clock}:${seconds}.${ms}${zoneHours}:${zoneMinutes}`)
}
