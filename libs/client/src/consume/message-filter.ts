import type { Check } from '../value-checks.js'

type Pattern = string | { readonly prefix: string }

/** Matches a header or key that equals a string or starts with a prefix. A list matches if one of its items does. */
export type FieldFilter = Pattern | readonly Pattern[] | { readonly not: Pattern | readonly Pattern[] }

/** A message matches if every field does. A missing header or key matches only `not`. */
export interface MessageFilter {
  readonly headers?: Readonly<Record<string, FieldFilter>>
  readonly key?: FieldFilter
}

/** The deepest nesting of a valid filter: the filter, its `headers`, a `not`, a list, and a `{ prefix }`. */
const DEPTH_MAX = 5

/**
 * Rejects the values in a filter that JSON would drop or change, because that could widen the filter. The cluster
 * validates the rest.
 */
export const messageFilter: Check = (value, name) => {
  if (!isPlainObject(value))
    throw new TypeError(`${name} must be an object such as { headers: { type: 'order.paid' } }.`)
  checkParts(value, name, 1)
}

/** Returns true if the filter has at least one field, and each field has an empty prefix, which accepts any value. */
export function hasOnlyEmptyPrefixes({ headers = {}, key }: MessageFilter): boolean {
  const fields = [...Object.values(headers), ...(key === undefined ? [] : [key])]
  const isEmptyPrefix = (part: object | string): boolean =>
    typeof part === 'object' && 'prefix' in part && part.prefix === ''
  return fields.length > 0 && fields.every((field) => [field].flat().some(isEmptyPrefix))
}

function checkParts(value: object, path: string, depth: number): void {
  for (const [name, part] of Object.entries(value)) {
    if (typeof part === 'string') continue
    if (depth === DEPTH_MAX || !(Array.isArray(part) || isPlainObject(part)))
      throw new TypeError(`${path}.${name} must be a string, { prefix }, a list of those, or { not }.`)
    checkParts(part, `${path}.${name}`, depth + 1)
  }
}

function isPlainObject(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]'
}
