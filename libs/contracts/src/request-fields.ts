import { BrokerError, type ConsumerId, toConsumerId, type TopicName, toTopicName } from '@sluice/domain'

/**
 * A body or query as it came, with the allowed names known: gates for its fields, errors that name them. A field that is
 * `null` is absent, since many clients write every field of their models.
 */
export class RequestFields {
  /** Most names that are asked for are absent, which a map finds out much faster than an object. */
  readonly #fields = new Map<string, unknown>()

  /** @throws BrokerError INVALID_REQUEST when it is no object, or has a field that is not in `allowed` */
  constructor(body: unknown, allowed: ReadonlySet<string>) {
    if (typeof body !== 'object' || body === null || Array.isArray(body))
      throw new BrokerError('INVALID_REQUEST', `a JSON object is expected, not ${shown(body)}`)
    for (const name in body) {
      if (!allowed.has(name))
        throw new BrokerError(
          'INVALID_REQUEST',
          `unknown field ${shown(name)}; known are ${[...allowed].join(', ')}`,
          {
            field: name,
          },
        )
      this.#fields.set(name, (body as Record<string, unknown>)[name])
    }
  }

  /** The first of the spellings that is present, and its value; the first spelling when none is. */
  pick(spellings: readonly string[]): { readonly field: string; readonly value: unknown } {
    for (const field of spellings) {
      const value = this.value(field)
      if (value !== undefined) return { field, value }
    }
    return { field: spellings[0]!, value: undefined }
  }

  value(field: string): unknown {
    return this.#fields.get(field) ?? undefined
  }

  /** For the few fields in which `null` says something. */
  isNull(field: string): boolean {
    return this.#fields.get(field) === null
  }

  /** Reads a field that is also accepted under its former name. Both may be present if their values are equal. */
  renamed<T>(field: string, formerName: string, read: (field: string) => T): T {
    if (this.value(formerName) === undefined) return read(this.#fields.has(field) ? field : formerName)
    const former = read(formerName)
    if (this.value(field) === undefined || read(field) === former) return former
    throw new BrokerError(
      'INVALID_REQUEST',
      `${field} is ${shown(this.value(field))}, but its former name ${formerName} is ${shown(this.value(formerName))}; send only ${field}`,
      { field },
    )
  }

  topic(spellings: readonly string[] = TOPIC_SPELLINGS): TopicName {
    const { field, value } = this.pick(spellings)
    return toTopicName(value, field)
  }

  consumerId(): ConsumerId {
    return toConsumerId(this.value('consumer_id'), 'consumer_id')
  }

  /** An integer, as a number or as digits. */
  integer(field: string, bounds: { readonly min: number; readonly max: number }): number | undefined {
    const value = this.value(field)
    return value === undefined ? undefined : toInteger(value, field, bounds)
  }

  choice<const T extends string>(field: string, choices: readonly T[], fallback: T): T {
    const value = this.#fields.get(field) ?? fallback
    const found = choices.find((choice) => choice === value)
    if (found === undefined)
      throw new BrokerError(
        'INVALID_REQUEST',
        `${field} must be ${choices.join(' or ')}, not ${shown(value)}`,
        { field },
      )
    return found
  }

  optionalChoice<const T extends string>(field: string, choices: readonly T[]): T | undefined {
    return this.value(field) === undefined ? undefined : this.choice(field, choices, choices[0]!)
  }

  boolean(field: string): boolean {
    const value = this.#fields.get(field) ?? false
    if (value === true || value === 'true') return true
    if (value === false || value === 'false') return false
    throw new BrokerError('INVALID_REQUEST', `${field} must be true or false, not ${shown(value)}`, { field })
  }
}

/** The fields of several parts of a request together. Those of a later part win, unless they are `null`. */
export function mergedFields(...parts: readonly unknown[]): Record<string, unknown> {
  const merged: Record<string, unknown> = {}
  for (const part of parts)
    for (const [name, value] of Object.entries(part ?? {}))
      if (value !== null || !(name in merged)) merged[name] = value
  return merged
}

export const TOPIC_SPELLINGS = ['topic_name', 'topic'] as const
/** Those of the call that makes a topic. No call names its topic otherwise. */
export const TOPIC_SPELLINGS_ALL = [...TOPIC_SPELLINGS, 'name'] as const

export function toInteger(
  value: unknown,
  field: string,
  { min, max }: { readonly min: number; readonly max: number },
): number {
  const number = typeof value === 'string' && /^-?[0-9]{1,16}$/.test(value) ? Number(value) : value
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < min || number > max)
    throw new BrokerError(
      'INVALID_REQUEST',
      `${field} must be an integer from ${min} to ${max}, not ${shown(value)}`,
      {
        field,
      },
    )
  return number
}

export function shown(value: unknown): string {
  if (value === undefined) return 'nothing'
  const text = JSON.stringify(value) as string | undefined
  return text === undefined ? typeof value : text.length > 60 ? `${text.slice(0, 60)}…` : text
}
