import { FILTER_LIMITS, type FilterJson, RECEIPT_HEADER, toFilterJson } from '@sluice/domain'
import { converted, type JsonSchema, STRING, type ValueType } from '../../definition/value-types.js'
import { invalidField, shown } from '../../request-fields.js'

function only(name: string, schema: JsonSchema): JsonSchema {
  return { type: 'object', properties: { [name]: schema }, required: [name], additionalProperties: false }
}

const PATTERN = [{ type: 'string' }, only('prefix', { type: 'string' })]
const PATTERNS = [
  ...PATTERN,
  { type: 'array', items: { anyOf: PATTERN }, minItems: 1, maxItems: FILTER_LIMITS.valuesMax },
]
const FIELD = { anyOf: [...PATTERNS, only('not', { anyOf: PATTERNS })] }

export const FILTER: ValueType<FilterJson> = {
  schema: {
    title: 'filter',
    type: 'object',
    properties: {
      headers: {
        type: 'object',
        additionalProperties: FIELD,
        minProperties: 1,
        maxProperties: FILTER_LIMITS.fieldsMax,
      },
      key: FIELD,
    },
    minProperties: 1,
    additionalProperties: false,
  },
  parse: (value) => toFilterJson(value),
}

/** The filter of a job list, in a query string. It can select by receipt id, which finds a job whose ticket was evicted. */
export const FILTER_TEXT = converted(STRING, (text, field) => {
  try {
    return toFilterJson(JSON.parse(text), { ownHeader: RECEIPT_HEADER })
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    throw invalidField(field, `must be JSON such as {"headers":{"name":"welcome"}}, not ${shown(text)}`)
  }
})
