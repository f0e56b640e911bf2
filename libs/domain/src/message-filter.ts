import { OWN_HEADER_PREFIX } from './dedup-entries.js'
import { BrokerError } from './errors.js'

type Pattern = string | { readonly prefix: string }
type Patterns = Pattern | readonly Pattern[]
type FieldFilter = Patterns | { readonly not: Patterns }

/** A message matches if every field does. */
export interface MessageFilter {
  readonly headers?: Readonly<Record<string, FieldFilter>>
  readonly key?: FieldFilter
}

/** The JSON of a filter in its sorted form, so that equal filters have equal strings. */
export type FilterJson = string & { readonly brand: 'FilterJson' }

export const FILTER_LIMITS = { fieldsMax: 8, valuesMax: 64, bytesMax: 2048 } as const

const PATTERN_FORMS = 'a string, {"prefix": string}, or a list of those'
const LONE_SURROGATE = /\p{Surrogate}/u

/**
 * @param ownHeader one of Sluice's own headers that this filter may name
 * @throws BrokerError INVALID_REQUEST
 */
export function toFilterJson(
  value: unknown,
  { ownHeader }: { readonly ownHeader?: string } = {},
): FilterJson {
  const entries = entriesOf(value)
  if (entries.length === 0 || entries.some(([name]) => name !== 'headers' && name !== 'key'))
    throw invalid('filter', 'must be an object with "headers", "key" or both, and no other field')
  const { headers, key } = value as Record<string, unknown>
  const filter: MessageFilter = {
    ...(headers !== undefined && { headers: toHeaders(headers, ownHeader) }),
    ...(key !== undefined && { key: toField(key, 'filter.key') }),
  }
  const fields = fieldsOf(filter)
  const valueCount = fields.reduce((sum, { patterns }) => sum + patterns.length, 0)
  const json = JSON.stringify(filter)
  checkLimit(fields.length, FILTER_LIMITS.fieldsMax, 'fields')
  checkLimit(valueCount, FILTER_LIMITS.valuesMax, 'values')
  checkLimit(Buffer.byteLength(json), FILTER_LIMITS.bytesMax, 'bytes of JSON')
  return json as FilterJson
}

export function filterOf(json: FilterJson): MessageFilter {
  return JSON.parse(json) as MessageFilter
}

export interface FilterField {
  /** `undefined` for the key. */
  readonly header: string | undefined
  readonly isNegated: boolean
  readonly patterns: readonly Pattern[]
}

export function fieldsOf({ headers = {}, key }: MessageFilter): readonly FilterField[] {
  const fields: [string | undefined, FieldFilter][] = Object.entries(headers)
  if (key !== undefined) fields.push([undefined, key])
  return fields.map(([header, field]) => {
    const isNegated = typeof field === 'object' && 'not' in field
    return { header, isNegated, patterns: [isNegated ? field.not : field].flat() }
  })
}

function toHeaders(value: unknown, ownHeader: string | undefined): Record<string, FieldFilter> {
  const entries = entriesOf(value)
  if (entries.length === 0) throw invalid('filter.headers', 'must be an object with at least one header')
  checkLimit(entries.length, FILTER_LIMITS.fieldsMax, 'fields')
  return Object.fromEntries(
    entries.sort(byFirst).map(([name, field]) => {
      const path = `filter.headers[${JSON.stringify(name.slice(0, 100))}]`
      if (name === '' || LONE_SURROGATE.test(name)) throw invalid(path, 'is not a valid header name')
      if (name.startsWith(OWN_HEADER_PREFIX) && name !== ownHeader)
        throw invalid(path, `cannot be filtered, because Sluice reserves the prefix "${OWN_HEADER_PREFIX}"`)
      return [name, toField(field, path)]
    }),
  )
}

function toField(value: unknown, path: string): FieldFilter {
  const negated = onlyField(value, 'not')
  if (negated === undefined) return toPatterns(value, path, `${PATTERN_FORMS}, or {"not": ...} around them`)
  return { not: toPatterns(negated, `${path}.not`, PATTERN_FORMS) }
}

function toPatterns(value: unknown, path: string, forms: string): Patterns {
  const given: readonly unknown[] = Array.isArray(value) ? value : [value]
  if (given.length === 0) throw invalid(path, 'must not be an empty list')
  checkLimit(given.length, FILTER_LIMITS.valuesMax, 'values')
  const distinct = new Map<string, Pattern>()
  for (const one of given) {
    const text = onlyField(one, 'prefix') ?? one
    if (typeof text !== 'string') throw invalid(path, `must be ${forms}`)
    if (LONE_SURROGATE.test(text)) throw invalid(path, 'must be valid Unicode')
    const pattern = text === one ? text : { prefix: text }
    distinct.set(JSON.stringify(pattern), pattern)
  }
  const sorted = [...distinct].sort(byFirst).map(([, pattern]) => pattern)
  return sorted.length === 1 ? sorted[0]! : sorted
}

/** Returns no entries unless `value` is an object. */
function entriesOf(value: unknown): [string, unknown][] {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? Object.entries(value) : []
}

function onlyField(value: unknown, name: string): unknown {
  const [first, ...others] = entriesOf(value)
  return first?.[0] === name && others.length === 0 ? first[1] : undefined
}

function byFirst([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1
}

function checkLimit(count: number, countMax: number, unit: string): void {
  if (count > countMax) throw invalid('filter', `has ${count} ${unit}, but the limit is ${countMax}`)
}

function invalid(path: string, problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${path} ${problem}`, { field: 'filter' })
}
