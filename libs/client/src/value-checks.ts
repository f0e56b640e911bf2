import { shown } from './shown.js'
import { rejectUnknownOptions } from './unknown-options.js'

/** Validates the value of one option. @throws TypeError, RangeError */
export type Check = (value: unknown, name: string) => void

export function mustBe(expected: string, isValid: (value: unknown) => boolean, Failure = TypeError): Check {
  return (value, name) => {
    if (!isValid(value)) throw new Failure(`${name} must be ${expected}, not ${shown(value)}.`)
  }
}

/** The longest delay that `setTimeout` supports. */
export const TIMER_MS_MAX = 2 ** 31 - 1

export const abortSignal = mustBe(
  'an AbortSignal',
  (value) => typeof (value as Partial<AbortSignal>).aborted === 'boolean',
)

export const standardSchema = mustBe(
  'a Standard Schema, such as one of zod 3.24 or later',
  (value) => '~standard' in Object(value),
)

export function number(min: number, max: number): Check {
  return inRange('a number', () => true, min, max)
}

export function integer(min: number, max: number): Check {
  return inRange('an integer', Number.isInteger, min, max)
}

export function ofType(type: 'string' | 'function'): Check {
  return mustBe(`a ${type}`, (value) => typeof value === type)
}

export function oneOf(...choices: readonly unknown[]): Check {
  return mustBe(choices.map((choice) => shown(choice)).join(' or '), (value) => choices.includes(value))
}

/** Returns a function that throws for an unknown option or an invalid value. `null` counts as absent. */
export function checker(
  method: string,
  checks: Readonly<Record<string, Check | undefined>>,
  hints: Readonly<Record<string, string>>,
): (options: unknown) => void {
  const names = { method, known: new Set(Object.keys(checks)), hints }
  return (options) => {
    if (typeof options !== 'object' || options === null)
      throw new TypeError(`The options of ${method} must be an object, not ${shown(options)}.`)
    rejectUnknownOptions(options, names)
    for (const name of names.known) {
      const value = (options as Record<string, unknown>)[name]
      if (value !== undefined && value !== null) checks[name]?.(value, name)
    }
  }
}

function inRange(kind: string, isOfKind: (value: number) => boolean, min: number, max: number): Check {
  const range = max === Number.POSITIVE_INFINITY ? `of at least ${min}` : `from ${min} to ${max}`
  return mustBe(
    `${kind} ${range}`,
    (value) => typeof value === 'number' && isOfKind(value) && value >= min && value <= max,
    RangeError,
  )
}
