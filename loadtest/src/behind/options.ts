import { InvalidArgumentError } from 'commander'
import { ROW_NAMES, type ReadRow, rowsNamed } from './rows.js'

const TIMES_MAX = 1000

/** Parses a list such as `1,10,100`. */
export function parseTimes(text: string): readonly number[] {
  const times = text.split(',').map(Number)
  if (times.some((count) => !Number.isInteger(count) || count < 1 || count > TIMES_MAX))
    throw new InvalidArgumentError(`Expected integers from 1 to ${TIMES_MAX}, such as 1,10,100.`)
  return [...new Set(times)].sort((a, b) => a - b)
}

/** Parses a list such as `single-1,bulk-16`. */
export function parseRows(text: string): readonly ReadRow[] {
  const names = text.split(',').map((name) => name.trim())
  const unknown = names.find((name) => !ROW_NAMES.includes(name))
  if (unknown !== undefined)
    throw new InvalidArgumentError(
      `Unknown row ${JSON.stringify(unknown)}. The rows are ${ROW_NAMES.join(', ')}.`,
    )
  return rowsNamed(names)
}

/** Returns a parser for an integer from `min` to `max`. */
export function parseWhole(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (text.trim() === '' || !Number.isInteger(value) || value < min || value > max)
      throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`)
    return value
  }
}
