import * as fc from 'fast-check'
import type { Schema } from './api-document.js'

/** Strings that commonly break parsers. None has a lone surrogate, which cannot be encoded as UTF-8. */
const ODD_TEXTS = [
  '',
  ' ',
  '\0',
  '\r\n',
  '../..',
  '%00',
  '%',
  'null',
  '__proto__',
  'constructor',
  '-1',
  '1e3',
  '0x10',
  '９',
  'İ',
  '👩‍👩‍👧',
  '\u202e',
  "'; --",
  'x'.repeat(201),
  'é'.repeat(5000),
]

/** Values that most API fields reject. */
const ODD_VALUES: readonly unknown[] = [
  null,
  true,
  false,
  0,
  -1,
  -0.5,
  1.5,
  2 ** 31,
  2 ** 53 - 1,
  2 ** 53,
  1e300,
  [],
  {},
  [null],
  [[]],
  { a: 1 },
  ...ODD_TEXTS,
]

const texts = fc.oneof(
  { weight: 3, arbitrary: fc.string({ unit: 'grapheme', maxLength: 40 }) },
  { weight: 1, arbitrary: fc.constantFrom(...ODD_TEXTS) },
)

const oddValues: fc.Arbitrary<unknown> = fc.oneof(
  fc.constantFrom(...ODD_VALUES),
  fc.jsonValue({ maxDepth: 2 }),
)

export function valuesOf(schema: Schema): fc.Arbitrary<unknown> {
  if (schema.const !== undefined) return fc.constant(schema.const)
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum)
  if (schema.anyOf !== undefined) return fc.oneof(...schema.anyOf.map(valuesOf))
  switch (schema.type) {
    case 'null':
      return fc.constant(null)
    case 'boolean':
      return fc.boolean()
    case 'integer':
      return fc.integer({
        min: schema.minimum ?? Number.MIN_SAFE_INTEGER,
        max: schema.maximum ?? Number.MAX_SAFE_INTEGER,
      })
    case 'number':
      return fc.double({
        min: schema.minimum ?? -Number.MAX_VALUE,
        max: schema.maximum ?? Number.MAX_VALUE,
        noNaN: true,
      })
    case 'string':
      return textsOf(schema)
    case 'array':
      return fc.array(valuesOf(schema.items ?? {}), {
        minLength: schema.minItems ?? 0,
        maxLength: Math.min(schema.maxItems ?? 5, 5),
      })
    case 'object':
      return objectsOf(schema)
    default:
      return oddValues
  }
}

/** Generates values that are just outside a schema's bounds, or have another type. */
export function wrongValuesOf(schema: Schema): fc.Arbitrary<unknown> {
  const beyond = boundsOf(schema)
  return beyond.length === 0 ? oddValues : fc.oneof(fc.constantFrom(...beyond), oddValues)
}

function boundsOf(schema: Schema): readonly unknown[] {
  const { minimum, maximum, maxLength, maxItems, anyOf = [] } = schema
  return [
    ...(minimum === undefined ? [] : [minimum - 1, String(minimum - 1)]),
    ...(maximum === undefined ? [] : [maximum + 1, String(maximum + 1)]),
    ...(maxLength === undefined ? [] : ['x'.repeat(maxLength + 1)]),
    ...(maxItems === undefined ? [] : [Array.from({ length: maxItems + 1 }, () => 'x')]),
    ...anyOf.flatMap(boundsOf),
  ]
}

function textsOf({ pattern, contentEncoding, minLength = 0, maxLength }: Schema): fc.Arbitrary<string> {
  if (pattern !== undefined) return fc.stringMatching(new RegExp(pattern))
  if (contentEncoding === 'base64') return fc.base64String({ maxLength: 40 })
  return texts.filter((text) => text.length >= minLength && text.length <= (maxLength ?? Infinity))
}

function objectsOf({ properties, patternProperties = {}, required = [] }: Schema): fc.Arbitrary<unknown> {
  if (properties === undefined) {
    const [values] = Object.values(patternProperties)
    return fc.dictionary(texts, values === undefined ? oddValues : valuesOf(values), { maxKeys: 4 })
  }
  const fields = Object.fromEntries(
    Object.entries(properties).map(([name, schema]) => [name, valuesOf(schema)]),
  )
  return fc.record(fields, { requiredKeys: [...required] })
}
