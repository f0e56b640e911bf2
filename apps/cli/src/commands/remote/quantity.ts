import { InvalidArgumentError } from 'commander'

const MS = { ms: 1, s: 1000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 }
const BYTES = {
  '': 1,
  b: 1,
  kb: 1e3,
  mb: 1e6,
  gb: 1e9,
  tb: 1e12,
  kib: 2 ** 10,
  mib: 2 ** 20,
  gib: 2 ** 30,
  tib: 2 ** 40,
}

/**
 * Parses a duration such as `90s`, `1h30m` or `7d` into milliseconds.
 * @throws InvalidArgumentError
 */
export function parseDuration(text: string): number {
  return text
    .split(/(?<=[a-z])(?=[0-9])/i)
    .reduce((sum, term) => sum + quantity(term, MS, 'a duration with a unit, such as 90s, 12h or 7d'), 0)
}

/**
 * Parses a size such as `500MB` or `2GiB` into bytes.
 * @throws InvalidArgumentError
 */
export function parseSize(text: string): number {
  return quantity(text, BYTES, 'a size such as 500MB or 2GiB')
}

/**
 * Parses a positive integer of up to six digits.
 * @throws InvalidArgumentError
 */
export function parseWhole(text: string): number {
  if (/^[1-9][0-9]{0,5}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be an integer from 1 to 999999.')
}

export function parseNatural(text: string): number {
  if (/^[0-9]{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a non-negative integer.')
}

export function countUpTo(max: number): (text: string) => number {
  return (text) => {
    const count = Number(text)
    if (Number.isSafeInteger(count) && count >= 1 && count <= max) return count
    throw new InvalidArgumentError(`It must be a number from 1 to ${max}.`)
  }
}

function quantity(text: string, units: Readonly<Record<string, number>>, expected: string): number {
  const [, digits, unit] = /^\s*([0-9]+(?:\.[0-9]+)?)\s*([a-z]*)\s*$/i.exec(text) ?? []
  const factor = unit === undefined ? undefined : units[unit.toLowerCase()]
  const value = Math.round(Number(digits) * (factor ?? Number.NaN))
  if (Number.isSafeInteger(value)) return value
  throw new InvalidArgumentError(`It must be ${expected}.`)
}
