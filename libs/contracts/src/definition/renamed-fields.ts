import { BrokerError } from '@sluice/domain'
import { invalidField, shown } from '../request-fields.js'
import type { Field } from './fields.js'

/**
 * Maps the standard name of each renamed request field to its former name. Responses and stored data keep the former
 * name.
 */
// Only 0.10.0 sends these in a request. Remove that in the release after 0.11.0.
const FORMER_NAMES = { max_deliveries: 'deliveries_max', compacted: 'retention_by_key' } as const

export function currentNameOf(storedName: string): string {
  return Object.entries(FORMER_NAMES).find(([, former]) => former === storedName)?.[0] ?? storedName
}

/**
 * Returns the request field for a stored name. A renamed field is also accepted under its former name, and a request may
 * have both if their values are equal.
 */
export function withCurrentName<T>(formerName: string, field: Field<T>): [name: string, field: Field<T>] {
  const name = currentNameOf(formerName)
  if (name === formerName) return [name, field]
  const read: Field<T>['read'] = (input) => {
    const [value, former] = [field.read(input, name), field.read(input, formerName)]
    if (value === undefined || value === null) return former === undefined ? value : former
    if (former === undefined || former === null || former === value) return value
    throw invalidField(
      name,
      `is ${shown(value)}, but its former name ${formerName} is ${shown(former)}; send only ${name}`,
    )
  }
  return [name, { ...field, aliases: [formerName], read }]
}

/**
 * Replaces a renamed field's former name with its current name in an error, unless the request body used the former
 * name.
 */
export function withClientSpelling(error: unknown, body: unknown): unknown {
  if (!(error instanceof BrokerError)) return error
  const names = Object.entries(FORMER_NAMES).find(([, former]) => former === error.field)
  if (names === undefined) return error
  const [name, formerName] = names
  if (((body as Readonly<Record<string, unknown>> | null | undefined)?.[formerName] ?? null) !== null)
    return error
  const { code, message, component, outcome } = error
  return new BrokerError(code, message.replace(formerName, name), { field: name, component, outcome })
}
