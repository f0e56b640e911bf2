const NS_PER_MS = 1_000_000n

/** The units of Go's durations, and days. Go takes both the micro sign and the Greek letter mu. */
const UNITS_NS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1000n,
  '\u00B5s': 1000n,
  '\u03BCs': 1000n,
  ms: NS_PER_MS,
  s: 1000n * NS_PER_MS,
  m: 60_000n * NS_PER_MS,
  h: 3_600_000n * NS_PER_MS,
  d: 86_400_000n * NS_PER_MS,
}

/** A stored interval is one whole number with one of these units. */
const STORED_UNITS_MS = Object.entries({ h: 3_600_000, m: 60_000, s: 1000, ms: 1 })

const PREFIX = /^@every(?:\s+\+?|$)/i
const TERM = /(?=\.?\d)(\d*)(?:\.(\d*))?([^\d.]+)/gy

/** Describes an interval in place of a cron expression, such as `@every 90s`. */
export function intervalText(everyMs: number): string {
  const [unit, unitMs] = STORED_UNITS_MS.find(([, ms]) => everyMs % ms === 0)!
  return `@every ${everyMs / unitMs}${unit}`
}

/** Returns whether a text is meant as an interval, even if it is not a valid one. */
export function isIntervalText(text: string): boolean {
  return PREFIX.test(text)
}

/**
 * Parses `@every` with a Go duration, such as `1h30m` or `1.5h`, in which `d` is 24 hours. Like Go, it drops fractions of a nanosecond.
 * @returns milliseconds, or `undefined` for any other text, and for a duration that is not a whole number of them
 */
export function parseInterval(text: string): number | undefined {
  if (!isIntervalText(text)) return undefined
  const duration = text.replace(PREFIX, '')
  let totalNs = 0n
  let length = 0
  for (const [term, whole, fraction = '', unit] of duration.matchAll(TERM)) {
    if (!Object.hasOwn(UNITS_NS, unit!)) return undefined
    totalNs += (BigInt(whole! + fraction) * UNITS_NS[unit!]!) / 10n ** BigInt(fraction.length)
    length += term.length
  }
  const isValid = length > 0 && length === duration.length && totalNs % NS_PER_MS === 0n
  return isValid ? Number(totalNs / NS_PER_MS) : undefined
}
