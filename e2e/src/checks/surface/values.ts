/** A default, a bound or a choice of a field, flag, option or setting. */
export interface Value {
  /** The property, such as `default` or `maxLength`. */
  readonly aspect: string
  /** A `default` must stay, a `choice` must still be accepted, and a `min` or `max` may only widen its range. */
  readonly kind: 'default' | 'choice' | 'min' | 'max'
  readonly value: string | number
  /** Set for a value in a description, which can begin to mention a limit that has always existed. */
  readonly isProse?: true
}

/**
 * The values of each public name. A name without any has an empty list, so that a new bound is noticed.
 *
 * The values have these sources:
 *
 * - Fields and parameters of requests: the schemas in `docs/openapi.json`.
 * - Settings: what each program passes to `EnvReader`, and the documented default.
 * - CLI flags: the default, the choices, and the integers or durations that the flag's parser accepts.
 * - Python's parameters: the defaults in the reference's signatures.
 * - Every description: phrases such as "Default 5", "1 to 1000" and "up to 24 hours". For an option of a client library,
 *   this is the only source.
 */
export type Values = Readonly<Record<string, readonly Value[]>>

export type NamedValues = readonly [name: string, values: readonly Value[]]

export interface ValueBreak {
  readonly name: string
  readonly before: string
  readonly after: string
}

/** The default of an optional field or flag that declares none, so that a new default is a change. */
export const NO_DEFAULT: Value = { aspect: 'default', kind: 'default', value: 'none' }

/** Merges the entries of each name. A value repeats if several alternatives of a union have it. */
export function collectValues(entries: readonly NamedValues[]): Values {
  const values: Record<string, Value[]> = {}
  for (const [name, more] of entries) (values[name] ??= []).push(...more)
  return values
}

/** Returns each changed default, narrowed range and lost choice. The test of the public surface finds removed names. */
export function valueBreaks(released: Values, current: Values): ValueBreak[] {
  return Object.entries(released).flatMap(([name, then]) => {
    const now = current[name]
    if (now === undefined) return []
    const aspects = new Map([...then, ...now].map((one) => [one.aspect, one]))
    return [...aspects].flatMap(([aspect, sample]) => {
      const [before, after] = [valuesOf(then, aspect), valuesOf(now, aspect)]
      if (isCompatible(sample, before, after)) return []
      return [{ name: `${name} (${aspect})`, before: before.join(', '), after: after.join(', ') }]
    })
  })
}

function valuesOf(values: readonly Value[], aspect: string): Value['value'][] {
  return values.filter((one) => one.aspect === aspect).map(({ value }) => value)
}

function isCompatible(
  { kind, isProse }: Value,
  before: readonly Value['value'][],
  after: readonly Value['value'][],
): boolean {
  // A required field may gain a default.
  if (before.length === 0) return isProse === true || kind === 'default'
  if (after.length === 0) return kind !== 'default'
  if (kind === 'choice') return before.every((one) => after.includes(one))
  const added = without(after, before)
  // Without a new value, alternatives of a union have merged.
  const successors = added.length > 0 ? added : after
  const keeps = (old: Value['value'], one: Value['value']): boolean =>
    one === old || (kind === 'max' && one > old) || (kind === 'min' && one < old)
  return without(before, after).every((old) => successors.some((one) => keeps(old, one)))
}

/** Removes one occurrence for each of `others`. */
function without<Item>(items: readonly Item[], others: readonly Item[]): Item[] {
  const rest = [...items]
  for (const other of others) if (rest.includes(other)) rest.splice(rest.indexOf(other), 1)
  return rest
}
