import { fieldsOf, type FilterField, type FilterJson, filterOf } from './message-filter.js'

/** Without a filter, every message matches. */
export type OptionalFilter = FilterJson | undefined

type Fields = readonly FilterField[]

/** A lone surrogate, which no pattern contains. */
const OTHER = '\ud800'
const COVER_STEPS_MAX = 256

/** Returns true if a message can match both filters. */
export function filtersOverlap(a: OptionalFilter, b: OptionalFilter): boolean {
  const fields = [a, b].flatMap(parsed)
  return fields.every(({ header }) =>
    samplesOf(fields, header).some((value) => accepts(fields, header, value)),
  )
}

/** Returns true if every message that all of `wholes` match also matches one of `parts`, and false if that takes too long to prove. */
export function filtersCover(
  parts: readonly OptionalFilter[],
  ...wholes: readonly OptionalFilter[]
): boolean {
  if (parts.includes(undefined) || wholes.some((whole) => parts.includes(whole))) return true
  const [all, required] = [parts.map(parsed), wholes.flatMap(parsed)]
  const headers = [...new Set(all.flat().map(({ header }) => header))]
  let stepCount = 0
  const covers = (matching: readonly Fields[], depth: number): boolean => {
    if (matching.length === 0 || ++stepCount > COVER_STEPS_MAX) return false
    if (depth === headers.length) return true
    const header = headers[depth]
    return samplesOf([required, ...matching].flat(), header)
      .filter((value) => accepts(required, header, value))
      .every((value) =>
        covers(
          matching.filter((fields) => accepts(fields, header, value)),
          depth + 1,
        ),
      )
  }
  return covers(all, 0)
}

function parsed(filter: OptionalFilter): Fields {
  return filter === undefined ? [] : fieldsOf(filterOf(filter))
}

/** Returns a value of each class that the fields can tell apart in one header, or in the key. */
function samplesOf(fields: Fields, header: string | undefined): readonly (string | null)[] {
  const patterns = fields.flatMap((field) => (field.header === header ? field.patterns : []))
  return [null, ...new Set(patterns.map((one) => (typeof one === 'string' ? one : one.prefix + OTHER)))]
}

function accepts(fields: Fields, header: string | undefined, value: string | null): boolean {
  return fields.every(
    (field) =>
      field.header !== header ||
      field.isNegated !==
        field.patterns.some((one) =>
          typeof one === 'string' ? one === value : value?.startsWith(one.prefix) === true,
        ),
  )
}
