const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const SHORT = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 })
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact' })
const ZONE = new Intl.DateTimeFormat('en', { timeZoneName: 'short' })
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
const TIME_UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
] as const
const AGE_UNITS = [
  ['days', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const

/** The browser's time zone, in which times are shown and entered. */
export const TIME_ZONE: string = ZONE.resolvedOptions().timeZone

/** Formats a count. `null` means unknown, and is shown as a dash. */
export function count(value: number | null): string {
  return value === null ? '–' : WHOLE.format(value)
}

/** Formats a count with its noun, such as `1 job` or `3 jobs`. An irregular noun, or one with a verb, needs `plural`. */
export function counted(value: number, noun: string, plural = `${noun}s`): string {
  return `${count(value)} ${value === 1 ? noun : plural}`
}

/** Formats a rate per second. A low one keeps its decimals, so that it does not look like 0. */
export function rate(value: number): string {
  return value < 10 ? SHORT.format(value) : WHOLE.format(value)
}

export function compact(value: number): string {
  return COMPACT.format(value)
}

export function bytes(value: number): string {
  const power = value < 1 ? 0 : Math.min(Math.floor(Math.log2(value) / 10), BYTE_UNITS.length - 1)
  return `${SHORT.format(value / 1024 ** power)} ${BYTE_UNITS[power]!}`
}

export function duration(ms: number): string {
  const [name, size] = TIME_UNITS.find(([, unit]) => ms >= unit) ?? ['ms', 1]
  const value = SHORT.format(ms / size)
  return name === 'ms' ? `${value} ms` : `${value} ${name}${value === '1' ? '' : 's'}`
}

/** Formats an age in whole units, such as `90 s` or `5 min`. */
export function age(ms: number): string {
  const [name, size] = AGE_UNITS.find(([, unit]) => ms >= 2 * unit) ?? ['s', 1000]
  return `${Math.round(ms / size)} ${name}`
}

/** Formats a timestamp in local time, with its zone, and with milliseconds to tell messages apart. */
export function moment(value: number | string): string {
  const date = new Date(value)
  // A Kafka producer can send a timestamp that is beyond the range of a date.
  if (Number.isNaN(date.getTime())) return String(value)
  const day = date.toLocaleDateString('en-CA')
  const zone = ZONE.formatToParts(date).find(({ type }) => type === 'timeZoneName')!.value
  return `${day} ${date.toLocaleTimeString('en-GB')}.${String(date.getMilliseconds()).padStart(3, '0')} ${zone}`
}

export function lagText(group: {
  readonly lag: number | null
  readonly lag_is_upper_bound?: boolean | undefined
}): string {
  if (group.lag === null) return '–'
  return group.lag_is_upper_bound === true ? `up to ${count(group.lag)}` : count(group.lag)
}
