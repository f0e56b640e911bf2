import { BrokerError } from '@sluice/domain'

/**
 * Validates that a field of a metadata command is an object.
 * @throws BrokerError INVALID_REQUEST with the field's name
 */
export function record(value: unknown, field: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw invalid(field, 'an object')
  return value as Record<string, unknown>
}

export function list(value: unknown, field: string): readonly unknown[] {
  if (!Array.isArray(value)) throw invalid(field, 'an array')
  return value
}

export function text(value: unknown, field: string): string {
  if (typeof value !== 'string' || value.length > 1000)
    throw invalid(field, 'a string of at most 1000 characters')
  return value
}

export function natural(value: unknown, field: string): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw invalid(field, 'a non-negative integer')
  return value
}

export function positive(value: unknown, field: string): number {
  const number = natural(value, field)
  if (number < 1) throw invalid(field, 'positive')
  return number
}

export function oneOf<const T extends string>(value: unknown, field: string, choices: readonly T[]): T {
  const found = choices.find((choice) => choice === value)
  if (found === undefined) throw invalid(field, choices.join(' or '))
  return found
}

/** Validates an optional field. Returns an object with that field, or an empty object if it is absent. */
export function optional<K extends string, T>(
  fields: Record<string, unknown>,
  name: K,
  read: (value: unknown, field: string) => T,
): { readonly [P in K]?: T } {
  const value = fields[name]
  return (value === undefined ? {} : { [name]: read(value, name) }) as { readonly [P in K]?: T }
}

export function invalid(field: string, expected: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} of a metadata command must be ${expected}`, { field })
}
