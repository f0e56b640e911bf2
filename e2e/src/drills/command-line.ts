import { RUNNING_LEVELS } from '@sluice/metadata'
import { InvalidArgumentError } from 'commander'

const FAULTS_SHOWN_MAX = 100

function numberParser(expected: string, isValid: (value: number) => boolean): (text: string) => number {
  return (text) => {
    if (text.trim() === '' || !isValid(Number(text))) throw new InvalidArgumentError(`Expected ${expected}.`)
    return Number(text)
  }
}

export const parseCount = numberParser('a non-negative integer', (n) => Number.isSafeInteger(n) && n >= 0)
export const parsePositive = numberParser('a positive integer', (n) => Number.isSafeInteger(n) && n > 0)
export const parseDuration = numberParser('a non-negative number', (n) => n >= 0)
export const parseBrokers = numberParser('3 or 5', (n) => n === 3 || n === 5)
export const parseFeatureLevel = numberParser(
  `${RUNNING_LEVELS.min} or ${RUNNING_LEVELS.max}`,
  (n) => n === RUNNING_LEVELS.min || n === RUNNING_LEVELS.max,
)

export function say(text: string): void {
  console.log(`${(performance.now() / 1000).toFixed(1).padStart(7)} s  ${text}`)
}

/** Prints the verdict and sets the exit code. */
export function conclude(faults: readonly string[]): void {
  for (const fault of faults.slice(0, FAULTS_SHOWN_MAX)) console.log(`FAILED: ${fault}`)
  console.log(faults.length === 0 ? 'all checks passed' : `${faults.length} faults`)
  if (faults.length > 0) process.exitCode = 1
}
