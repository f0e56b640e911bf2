import { BrokerError, type TopicName, toTopicName } from '@sluice/domain'
import { alternativesTo, retrySettingOf } from './deciding-fields.js'

export interface Bounds {
  readonly min: number
  readonly max: number
}

/**
 * The unparsed fields of a request body or query. A field that is `null` counts as absent, because many clients serialise every
 * field of their models.
 */
export class RequestFields {
  /** Most lookups are for absent fields, which is much faster in a map than in an object. */
  readonly #fields = new Map<string, unknown>()

  /** @throws BrokerError INVALID_REQUEST if `body` is not an object, or has a field that is not in `allowed` */
  constructor(body: unknown, allowed: ReadonlySet<string>) {
    if (typeof body !== 'object' || body === null || Array.isArray(body))
      throw new BrokerError('INVALID_REQUEST', `a JSON object is expected, not ${shown(body)}`)
    for (const name in body) {
      if (!allowed.has(name)) throw unknownField(name, allowed)
      this.#fields.set(name, (body as Record<string, unknown>)[name])
    }
  }

  get topicField(): (typeof TOPIC_SPELLINGS)[number] {
    return this.value('topic_name') === undefined && this.value('topic') !== undefined
      ? 'topic'
      : 'topic_name'
  }

  /** Returns the first spelling that the request contains and its value, or else the first spelling and `undefined`. */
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

  /** Counts a field that is `null` too. It is faster than looking up each of many fields that are rarely used. */
  hasAny(fields: ReadonlySet<string>): boolean {
    for (const name of this.#fields.keys()) if (fields.has(name)) return true
    return false
  }

  /** An explicit `null` resets some settings to their defaults. */
  isNull(field: string): boolean {
    return this.#fields.get(field) === null
  }

  topic(): TopicName {
    const field = this.topicField
    return toTopicName(this.value(field), field)
  }

  integer(field: string, bounds: Bounds): number | undefined {
    const value = this.value(field)
    return value === undefined ? undefined : toInteger(value, field, bounds)
  }

  /** An absent field is false. */
  boolean(field: string): boolean {
    return toBoolean(this.value(field) ?? false, field)
  }
}

function unknownField(name: string, allowed: ReadonlySet<string>): BrokerError {
  const meant = alternativesTo(name, allowed)
  const advice = meant.length === 0 ? retryAdviceFor(name) : ` (use ${meant.join(' or ')})`
  return new BrokerError(
    'INVALID_REQUEST',
    `unknown field ${shown(name)}${advice}; the valid fields are ${[...allowed].join(', ')}`,
    { field: shownName(name) },
  )
}

/** Says where a field for retries belongs, as a suffix of an error message. It is empty for any other field. */
export function retryAdviceFor(name: string): string {
  const setting = retrySettingOf(name)
  return setting === undefined
    ? ''
    : ` (set ${setting} in the body of POST /consumer/register or PATCH /groups/{group}, or in the message of one job)`
}

/** Merges the fields of several parts of a request. A later part overrides an earlier one, except with `null`. */
export function mergedFields(...parts: readonly unknown[]): Record<string, unknown> {
  const merged: Record<string, unknown> = {}
  for (const part of parts)
    for (const [name, value] of Object.entries(part ?? {}))
      if (value !== null || !(name in merged)) merged[name] = value
  return merged
}

export const TOPIC_SPELLINGS = ['topic_name', 'topic'] as const
/** Every field that can name a topic in any request. Only `POST /topics` accepts `name`. */
export const TOPIC_SPELLINGS_ALL = [...TOPIC_SPELLINGS, 'name'] as const

export function toInteger(value: unknown, field: string, { min, max }: Bounds): number {
  const number = typeof value === 'string' && /^-?[0-9]{1,16}$/.test(value) ? Number(value) : value
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < min || number > max)
    throw invalidField(field, `must be an integer from ${min} to ${max}, not ${shown(value)}`)
  return number
}

export function toBoolean(value: unknown, field: string): boolean {
  if (value === true || value === 'true') return true
  if (value === false || value === 'false') return false
  throw invalidField(field, `must be true or false, not ${shown(value)}`)
}

/** Creates an INVALID_REQUEST error whose message begins with the name of the field. */
export function invalidField(field: string, problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `${field} ${problem}`, { field })
}

/** Truncates a field name that the client chose, for an error. */
export function shownName(name: string): string {
  return name.slice(0, 200).toWellFormed()
}

export function shown(value: unknown): string {
  if (value === undefined) return 'nothing'
  const text = JSON.stringify(value) as string | undefined
  return text === undefined ? typeof value : text.length > 60 ? `${text.slice(0, 60)}…` : text
}
