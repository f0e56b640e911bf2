// Translates the timing of a job scheduler from what BullMQ accepts to what the broker accepts.
import { createHash } from 'node:crypto'
import type { RepeatableOptions } from 'bullmq'

/** The names of BullMQ's cron parser that the broker lacks. */
const NAMED_PATTERNS = new Map([
  ['@secondly', '* * * * * *'],
  ['@minutely', '* * * * *'],
  ['@weekdays', '0 0 * * 1-5'],
  ['@weekends', '0 0 * * 0,6'],
])

interface Field {
  readonly min: number
  readonly max: number
  /**
   * The highest value for a plain `H` (a hashed value), if that is below `max`: not every month has a day after the
   * 28th.
   */
  readonly hashedMax?: number
}

/** The fields of a pattern, from the second to the weekday. */
const FIELDS: readonly Field[] = [
  { min: 0, max: 59 },
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31, hashedMax: 28 },
  { min: 1, max: 12 },
  { min: 0, max: 6 },
]

/** An IANA time zone for each UTC offset that is not a whole hour, if some zone has that offset all year. */
const ZONES_BY_OFFSET = new Map([
  ['-9:30', 'Pacific/Marquesas'],
  ['+3:30', 'Asia/Tehran'],
  ['+4:30', 'Asia/Kabul'],
  ['+5:30', 'Asia/Kolkata'],
  ['+5:45', 'Asia/Kathmandu'],
  ['+6:30', 'Asia/Yangon'],
  ['+8:45', 'Australia/Eucla'],
  ['+9:30', 'Australia/Darwin'],
])

/** The zones whose standard offset no zone has all year. A machine with such an offset is in one of them. */
const SEASONAL_ZONES_BY_OFFSET = new Map([
  ['-3:30', 'America/St_Johns'],
  ['+10:30', 'Australia/Lord_Howe'],
  ['+12:45', 'Pacific/Chatham'],
])

/** The largest offsets that have a name in `Etc`. */
const ETC_HOURS_MAX = { '-': 12, '+': 14 }

/** Matches `H`, `H(min-max)`, `H/step` and `H(min-max)/step`, but not the letter in `THU`. */
const HASHED = /(?<![a-z])H(?![a-z])(?:\((\d+)-(\d+)\))?(?:\/(\d+))?/gi
const FIXED_OFFSET = /^utc([+-])(\d{1,2})(?::(\d{2}))?$/i

/** Converts numeric strings, as from the environment, and omits what BullMQ treats as absent. */
export function normalizedRepeat(repeat: RepeatableOptions): RepeatableOptions {
  const { every, pattern, tz, limit, offset, ...others } = repeat
  const numberOf = (value: unknown): number => Math.round(Number(value))
  return {
    ...others,
    ...(Boolean(tz) && { tz: tz! }),
    ...(every ? { every: numberOf(every) } : { pattern: pattern! }),
    ...(limit !== undefined && limit !== Infinity && { limit: Math.floor(limit) }),
    // BullMQ passes null for no offset, and that is the stored form.
    ...(offset !== undefined && { offset: offset ? numberOf(offset) : offset }),
  }
}

/**
 * Returns the broker's cron expression for a pattern. `H` becomes a value that depends only on the seed, so that every
 * process stores the same schedule.
 */
export function cronOf(pattern: string, seed: string): string {
  if (pattern.startsWith('@')) return NAMED_PATTERNS.get(pattern) ?? pattern
  const given = pattern.trim().split(/\s+/)
  if (given.length > FIELDS.length) return pattern
  // BullMQ reads a short pattern as the last fields.
  const texts = [...Array.from({ length: 5 - given.length }, () => '*'), ...given]
  const fields = FIELDS.slice(-texts.length)
  const hash = createHash('sha256').update(seed).digest()
  const translated = texts.map((text, index) => fieldOf(text, fields[index]!, hash.readUInt32BE(4 * index)))
  // A pattern that needs no translation is returned unchanged, because an upsert keeps the pending tick only if the
  // expression is the same string.
  return translated.join(' ') === given.join(' ') ? pattern : translated.join(' ')
}

function fieldOf(text: string, field: Field, hash: number): string {
  // A step that exceeds its field's range matches only the field's first value. That value replaces the step, which the
  // broker would reject.
  if (Number(/^\*\/(\d+)$/.exec(text)?.[1]) > field.max + 1 - field.min) return String(field.min)
  return text.replace(HASHED, (_match, from?: string, to?: string, step?: string) => {
    const min = Math.max(Number(from ?? 0), field.min)
    const max = Number(to ?? (step === undefined ? (field.hashedMax ?? field.max) : field.max))
    const first = min + (hash % Math.min(max - min + 1, Number(step ?? Infinity)))
    return step === undefined ? String(first) : `${first}-${max}/${step}`
  })
}

/** The process's time zone, as `Intl` names it and as `Date` applies it. */
interface LocalZone {
  readonly name: string | undefined
  /** The result of `getTimezoneOffset()`, which is positive west of UTC. */
  readonly offsetMinutes: number
}

export function localZone(): LocalZone {
  const name = new Intl.DateTimeFormat().resolvedOptions().timeZone
  return { name, offsetMinutes: new Date().getTimezoneOffset() }
}

/** Returns the broker's time zone for BullMQ's `tz`, which can also be an offset such as `UTC+3`. */
export function timeZoneOf(tz: string | undefined, local: LocalZone): string {
  if (tz === undefined || /^(?:local|system|default)$/i.test(tz)) return localTimeZoneOf(local)
  const [, sign, hours, minutes = '00'] = FIXED_OFFSET.exec(tz) ?? []
  if (hours === undefined) return tz
  // The IANA names invert the sign, and exist only for whole hours.
  if (minutes === '00') return `Etc/GMT${sign === '+' ? '-' : '+'}${Number(hours)}`
  return ZONES_BY_OFFSET.get(`${sign}${Number(hours)}:${minutes}`) ?? tz
}

/**
 * BullMQ follows `Date`. If `TZ` is not an IANA name, such as `JST-9`, `GMT+2` or a path, `Date` applies a fixed offset,
 * and `Intl` reports no name, or the offset with the opposite sign.
 */
function localTimeZoneOf(local: LocalZone): string {
  const { name = '', offsetMinutes } = local
  if (/^[a-z]/i.test(name) && name !== 'Etc/Unknown') return name
  if (offsetMinutes === 0) return 'UTC'
  const sign = offsetMinutes > 0 ? '-' : '+'
  const hours = Math.floor(Math.abs(offsetMinutes) / 60)
  const minutes = String(Math.abs(offsetMinutes) % 60).padStart(2, '0')
  const offset = `${sign}${hours}:${minutes}`
  const isNamed = minutes === '00' ? hours <= ETC_HOURS_MAX[sign] : ZONES_BY_OFFSET.has(offset)
  if (isNamed) return timeZoneOf(`UTC${offset}`, local)
  return SEASONAL_ZONES_BY_OFFSET.get(offset) ?? `${sign}${String(hours).padStart(2, '0')}:${minutes}`
}
