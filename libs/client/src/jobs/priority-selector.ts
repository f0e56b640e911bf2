import { integer } from '../value-checks.js'
import type { PrioritySelector } from './job-options.js'

const PRIORITY = { min: -(2 ** 31), max: 2 ** 31 - 1 } as const
const checkPriority = integer(PRIORITY.min, PRIORITY.max)

export function checkPrioritySelector(value: unknown, name: string): void {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    checkPriority(value, name)
    return
  }
  for (const [bound, priority] of Object.entries(value)) {
    if (bound !== 'min' && bound !== 'max')
      throw new TypeError(`${name} has the unknown field "${bound}". Use "min" and "max".`)
    checkPriority(priority, `${name}.${bound}`)
  }
  const { min, max } = { ...PRIORITY, ...value }
  if (min > max) throw new RangeError(`${name} has a "min" of ${min}, which exceeds its "max" of ${max}.`)
}

export function checkPrioritySelectors(value: unknown, name: string): void {
  if (!Array.isArray(value)) throw new TypeError(`${name} must be an array, such as [0, { max: -1 }].`)
  for (const [i, selector] of value.entries()) checkPrioritySelector(selector, `${name}[${i}]`)
}

/** Formats a selector for a query parameter, as a number or as `min..max`. */
export function formatPrioritySelector(selector: PrioritySelector): string {
  if (typeof selector === 'number') return String(selector)
  const { min = PRIORITY.min, max = PRIORITY.max } = selector
  return `${min}..${max}`
}
