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

/** Matches `H`, `H(min-max)`, `H/step` and `H(min-max)/step`, but not the letter in `THU`. */
const HASHED = /(?<![a-z])H(?![a-z])(?:\((\d+)-(\d+)\))?(?:\/(\d+))?/gi
const FIXED_OFFSET = /^utc([+-])(\d{1,2})(?::([0-5]\d))?$/i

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
  const [, sign, hours, minutes = '0'] = FIXED_OFFSET.exec(tz) ?? []
  if (hours === undefined) return tz
  return offsetZoneOf((sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)))
}

/**
 * BullMQ follows `Date`. If `TZ` is not an IANA name, such as `JST-9`, `GMT+2` or a path, `Date` applies a fixed offset,
 * and `Intl` reports no name, or the offset with the opposite sign. `Temporal` reports UTC, or that wrong offset.
 */
function localTimeZoneOf({ name = '', offsetMinutes }: LocalZone): string {
  return /^[a-z]/i.test(name) && name !== 'Etc/Unknown' ? name : offsetZoneOf(-offsetMinutes)
}

/** Returns the time zone that is a fixed number of minutes ahead of UTC, such as `+05:30`. */
function offsetZoneOf(aheadMinutes: number): string {
  if (aheadMinutes === 0) return 'UTC'
  const size = Math.abs(aheadMinutes)
  const parts = [Math.floor(size / 60), size % 60].map((part) => String(part).padStart(2, '0'))
  return `${aheadMinutes < 0 ? '-' : '+'}${parts.join(':')}`
}
