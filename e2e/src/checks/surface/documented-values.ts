import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { descriptionsOf, openApiNodes } from './descriptions.js'
import { type NamedValues, NO_DEFAULT, type Value } from './values.js'

const BOUNDS: Readonly<Record<string, 'min' | 'max'>> = {
  minimum: 'min',
  exclusiveMinimum: 'min',
  minLength: 'min',
  minItems: 'min',
  minProperties: 'min',
  maximum: 'max',
  exclusiveMaximum: 'max',
  maxLength: 'max',
  maxItems: 'max',
  maxProperties: 'max',
}

const NUMBER_WORDS = 'zero one two three four five six seven eight nine ten'.split(' ')
const UNITS: Readonly<Record<string, number>> = {
  ms: 1,
  millisecond: 1,
  s: 1000,
  second: 1000,
  m: 60_000,
  minute: 60_000,
  h: 3_600_000,
  hour: 3_600_000,
  d: 86_400_000,
  day: 86_400_000,
  week: 604_800_000,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
}
const NUMBER = String.raw`[−-]?\d+(?:,\d{3})*(?:\.\d+)?(?!\.?\d)|\b(?:${NUMBER_WORDS.join('|')})\b`
const QUANTITY = String.raw`(${NUMBER})(?: ?(${Object.keys(UNITS).join('|')})s?\b)?`
/** A quantity, code, a quoted string, or a phrase of one word. */
const LITERAL = new RegExp(`${QUANTITY}|\`[^\`]+\`|"[^"]+"|^(?!none$)\\S+$`, 'g')

/** Each captures a default. The text after "Default" counts up to the end of its clause. */
const DEFAULTS = [
  /(?:\bDefault(?: and \w+)?:?|\(default:?|[;,] default:?|\b[Dd]efaults to|\bBy default,?|\b[Tt]he default is) (.+?)(?=[.;]\s|\.?$|\)[ .,])/g,
  /(\S+) \((?:the )?default\)/g,
]

/** Reads the defaults, ranges and choices in a checkout's OpenAPI document and reference pages. */
export function documentedValuesOf(root: string): NamedValues[] {
  const read = (file: string): string => readFileSync(join(root, 'docs', file), 'utf8')
  return [
    ...openApiNodes(JSON.parse(read('openapi.json')))
      .filter(([name]) => / (parameters|requestBody)\b/.test(name))
      .flatMap(([name, node]): NamedValues[] => [[name, schemaValues(node)], ...absentDefaults(name, node)]),
    ...Object.entries(descriptionsOf(root)).map(([name, texts]): NamedValues => [
      name,
      texts.flatMap(proseValues),
    ]),
    ...settingDefaults(read('reference/settings.md')),
    ...parameterDefaults(read('reference/python.md')),
  ]
}

function schemaValues(schema: Readonly<Record<string, unknown>>): Value[] {
  return Object.entries(schema).flatMap(([key, value]): Value[] => {
    if (key === 'default') return [{ aspect: key, kind: key, value: JSON.stringify(value) }]
    if (key === 'enum' || key === 'const')
      return [value].flat().map((one) => ({ aspect: 'choices', kind: 'choice', value: JSON.stringify(one) }))
    const kind = BOUNDS[key]
    return kind !== undefined && typeof value === 'number' ? [{ aspect: key, kind, value }] : []
  })
}

/** Finds the optional parameter, or the optional fields of an object, that have no default. */
function absentDefaults(name: string, node: Readonly<Record<string, unknown>>): NamedValues[] {
  if ('in' in node)
    return node['required'] === true || 'default' in (node['schema'] as object) ? [] : [[name, [NO_DEFAULT]]]
  const { properties = {}, required } = node as { properties?: Record<string, object>; required?: unknown }
  return Object.entries(properties)
    .filter(([field, schema]) => !('default' in schema) && ![required].flat().includes(field))
    .map(([field]) => [`${name} ${field}`, [NO_DEFAULT]])
}

/** Finds phrases such as "Default 5", "1 to 1000" and "up to 24 hours". */
function proseValues(text: string): Value[] {
  const bounds = (kind: 'min' | 'max', pattern: string): Value[] =>
    Array.from(text.matchAll(new RegExp(pattern, 'g')), ([, number, unit]) => ({
      aspect: `documented ${kind}imum`,
      kind,
      value: amountOf(number!, unit),
      isProse: true,
    }))
  const defaults = DEFAULTS.flatMap((pattern) => [...text.matchAll(pattern)])
  return [
    ...defaults.map(([, phrase]) => documentedDefault(phrase!)),
    ...bounds('min', `${QUANTITY} to (?:${NUMBER})`),
    ...bounds('min', `[Aa]t least ${QUANTITY}`),
    ...bounds('max', String.raw`(?:[Uu]p to|[Aa]t most|\d(?: \w+)? to) ${QUANTITY}`),
  ]
}

/**
 * Reduces a default to its literals, so that the words around them can change. Quantities are in milliseconds or bytes,
 * so that "one minute" equals "60,000".
 */
function documentedDefault(phrase: string): Value {
  const literals = Array.from(phrase.matchAll(LITERAL), ([whole, number, unit]) =>
    number === undefined ? whole.replaceAll(/[`"']/g, '') : amountOf(number, unit),
  )
  const value = literals.join(' ') || 'described in words'
  return { aspect: 'documented default', kind: 'default', value, isProse: true }
}

function amountOf(number: string, unit = 'ms'): number {
  const word = NUMBER_WORDS.indexOf(number)
  return (word === -1 ? Number(number.replaceAll(',', '').replace('−', '-')) : word) * UNITS[unit]!
}

function settingDefaults(page: string): NamedValues[] {
  const [settings] = page.split(/^## Aliases$/m)
  return Array.from(settings!.matchAll(/^\| `([A-Z\d_]+)` +\| (.+?) +\|/gm), ([, name, phrase]) => [
    `setting ${name}`,
    [documentedDefault(phrase!)],
  ])
}

/** Reads the defaults in Python's signatures. */
function parameterDefaults(page: string): NamedValues[] {
  return [...page.matchAll(/^#+ (.+)\n\n```py\n([^`]*)```/gm)].flatMap(([, heading, signature]) =>
    Array.from(signature!.matchAll(/(\w+): [^=\n:]+ = ("[^"]*"|\(\)|[^,)\n]+)/g), ([, name, value]) => [
      `python ${heading} ${name}`,
      [{ aspect: 'default', kind: 'default', value: value! }],
    ]),
  )
}
