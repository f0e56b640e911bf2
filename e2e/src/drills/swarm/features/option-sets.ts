import type { Random } from '@sluice/foundation'
import { pick } from '../../pick.js'
import { type OptionKind, OPTIONS, type OptionTable } from './options.js'

export type Fields = Readonly<Record<string, unknown>>

export const OPTION_KINDS = Object.keys(OPTIONS) as readonly OptionKind[]

export const fieldOf = (option: string): string => option.split('=')[0]!

/** Adds the options that these need. Returns `undefined` if no valid request has them all. */
export function completed(table: OptionTable, names: readonly string[]): readonly string[] | undefined {
  const isPresent = (name: string): boolean => names.includes(name)
  if (new Set(names.map(fieldOf)).size < names.length) return undefined
  if (names.some((name) => table[name]!.excludes?.some(isPresent) === true)) return undefined
  const unmet = names.flatMap((name) => table[name]!.needs ?? []).find((choices) => !choices.some(isPresent))
  if (unmet === undefined) return names
  return unmet.map((choice) => completed(table, [...names, choice])).find((all) => all !== undefined)
}

/** Returns valid fields for a random part of the candidates. */
export function drawFields(
  random: Random,
  table: OptionTable,
  candidates: readonly string[],
  topic: string,
): Fields {
  const share = pick(random, [0.3, 0.6, 0.9])
  const left = [...candidates]
  let names: readonly string[] = []
  while (left.length > 0) {
    const drawn = left.splice(random.below(left.length), 1)
    if (random.next() < share) names = completed(table, [...names, ...drawn]) ?? names
  }
  return Object.fromEntries(
    names.map((name) => {
      const { values = name.split('=').slice(1) } = table[name]!
      return [fieldOf(name), pick(random, typeof values === 'function' ? values(topic) : values)]
    }),
  )
}

/** Returns the options that a request uses, as `kind.name`. */
export function optionsIn(kind: OptionKind, fields: Fields): readonly string[] {
  return Object.entries(fields)
    .filter(([, value]) => value !== undefined && value !== null)
    .flatMap(([field, value]) => (typeof value === 'string' ? [field, `${field}=${value}`] : [field]))
    .filter((name) => name in OPTIONS[kind])
    .map((name) => `${kind}.${name}`)
}
