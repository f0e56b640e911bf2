import { JOB_OPTIONS, type JobOptionFields, type JobOptions, toJobOptions } from '@sluice/domain'
import Type from 'typebox'
import { schemaOf, valueTypeOf } from '../api/shared/consumer-settings.js'
import { type Field, optional } from '../definition/fields.js'
import type { RequestFields } from '../request-fields.js'

const TYPES = new Map(JOB_OPTIONS.map((option) => [option.field, valueTypeOf(option)]))

export const JOB_OPTION_NAMES: ReadonlySet<string> = new Set(TYPES.keys())

export const jobOptionFields = Object.fromEntries(
  JOB_OPTIONS.map(({ field, request }) => [field, optional(TYPES.get(field)!, request)]),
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
