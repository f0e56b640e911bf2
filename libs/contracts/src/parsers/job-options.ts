import {
  FEATURE_LEVELS,
  JOB_OPTIONS,
  type JobOptionFields,
  type JobOptions,
  PRIORITY_HEADER,
  toJobOptions,
} from '@sluice/domain'
import Type from 'typebox'
import { schemaOf, valueTypeOf } from '../api/shared/consumer-settings.js'
import { type Field, optional } from '../definition/fields.js'
import type { RequestFields } from '../request-fields.js'

const PRIORITY_PREFIX = `${PRIORITY_HEADER}.`
const TYPES = new Map(JOB_OPTIONS.map((option) => [option.field, valueTypeOf(option)]))

export const JOB_OPTION_NAMES: ReadonlySet<string> = new Set(TYPES.keys())

export const jobOptionFields = Object.fromEntries(
  JOB_OPTIONS.map(({ field, request, feature }) => [
    field,
    optional(TYPES.get(field)!, `${request} Needs feature level ${FEATURE_LEVELS[feature]}.`),
  ]),
) as Record<keyof JobOptionFields, Field<unknown>>

export const jobOptionDetails = Object.fromEntries(
  JOB_OPTIONS.map((option) => [option.field, Type.Optional(schemaOf(option))]),
) as { [Name in keyof JobOptionFields]-?: Type.TOptional<Type.TUnsafe<NonNullable<JobOptionFields[Name]>>> }

/** @throws BrokerError INVALID_REQUEST */
export function parseJobOptions(fields: Pick<RequestFields, 'value'>, path = ''): JobOptions | undefined {
  return toJobOptions(({ field }) => {
    const value = fields.value(field)
    return value === undefined ? undefined : TYPES.get(field)!.parse(value, path + field)
  })
}

/**
 * Returns the priorities that a released outbox relay has left in the names of headers, by the index of the message.
 * The messages must have been validated.
 * @throws BrokerError INVALID_REQUEST
 */
export function headerPrioritiesOf(messages: readonly unknown[]): ReadonlyMap<number, number> | undefined {
  let priorities: Map<number, number> | undefined
  for (const [i, message] of messages.entries())
    for (const name in (message as { readonly headers?: object } | null)?.headers) {
      if (!name.startsWith(PRIORITY_PREFIX)) continue
      const priority = TYPES.get('priority')!.parse(
        name.slice(PRIORITY_PREFIX.length),
        `messages[${i}].priority`,
      )
      priorities ??= new Map()
      priorities.set(i, priority as number)
    }
  return priorities
}
