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

/** The values among which `H` chooses in each field, from the second to the weekday. Every month has the 28th. */
const HASHED_RANGES = [
  [0, 59],
  [0, 59],
  [0, 23],
  [1, 28],
  [1, 12],
  [0, 6],
] as const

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
  if (given.length > HASHED_RANGES.length || (given.length >= 5 && pattern.search(HASHED) < 0)) return pattern
  // BullMQ reads a short pattern as the last fields.
  const fields = [...Array.from({ length: 5 - given.length }, () => '*'), ...given]
  const ranges = HASHED_RANGES.slice(-fields.length)
  const hash = createHash('sha256').update(seed).digest()
  return fields
    .map((field, index) =>
      field.replace(HASHED, (_match, from?: string, to?: string, step?: string) => {
        const [lowest, highest] = ranges[index]!
        const min = Math.max(Number(from ?? lowest), lowest)
        // A step skips the days that a month lacks, so it can use all 31.
        const max = Number(to ?? (step !== undefined && highest === 28 ? 31 : highest))
        const choiceCount = Math.min(max - min + 1, Number(step ?? Infinity))
        const first = min + (hash.readUInt32BE(4 * index) % choiceCount)
        return step === undefined ? String(first) : `${first}-${max}/${step}`
      }),
    )
    .join(' ')
}

/** Returns the broker's time zone for BullMQ's `tz`, which can also be an offset such as `UTC+3`. */
export function timeZoneOf(tz: string | undefined, localZone: string): string {
  if (tz === undefined || /^(?:local|system|default)$/i.test(tz)) return localZone
  const [, sign, hours, minutes = '00'] = FIXED_OFFSET.exec(tz) ?? []
  if (hours === undefined) return tz
  // The IANA names invert the sign, and exist only for whole hours.
  if (minutes === '00') return `Etc/GMT${sign === '+' ? '-' : '+'}${Number(hours)}`
  return `${sign}${hours.padStart(2, '0')}:${minutes}`
}
