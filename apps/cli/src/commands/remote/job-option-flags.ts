import type { PerJobOptions } from '@sluice/client'
import { parseJobOptions } from '@sluice/contracts'
import { JOB_OPTIONS, type JobOptionFields, toJobOptionFields } from '@sluice/domain'
import { type Command, Option } from 'commander'
import { givenSettings, withGroupSettings } from './group-settings.js'
import type { SettingFlags } from './topic-flags.js'

type LibraryName = Exclude<keyof PerJobOptions, 'backoffMs'>

/** Each option with its flag's name, such as `retry-delay`, and its name in the client library. */
export const JOB_FLAGS = JOB_OPTIONS.map(({ field, flag, type }) => ({
  field: field as keyof JobOptionFields,
  name: new Option(...flag).name(),
  option: field.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase()) as LibraryName,
  unit: type.kind === 'ms' ? 'ms' : '',
}))

export function addJobOptionFlags(command: Command): Command {
  return withGroupSettings(command, JOB_OPTIONS)
}

/** Returns the job options among the fields of a message. @throws BrokerError INVALID_REQUEST */
export function checkedJobFields(
  fields: Readonly<Record<string, unknown>>,
  defaults: JobOptionFields = {},
): JobOptionFields {
  return toJobOptionFields(
    parseJobOptions({ value: (field) => fields[field] ?? defaults[field as keyof JobOptionFields] }),
  )
}

/** Returns `undefined` if no flag was given. @throws BrokerError INVALID_REQUEST */
export function givenJobFields(flags: object): JobOptionFields | undefined {
  const fields: JobOptionFields = givenSettings(flags as SettingFlags, JOB_OPTIONS)
  checkedJobFields(fields)
  return Object.keys(fields).length === 0 ? undefined : fields
}

/** Like `givenJobFields`, for the client library. */
export function givenJobOptions(flags: object): PerJobOptions {
  const fields = givenJobFields(flags)
  return Object.fromEntries(JOB_FLAGS.map(({ option, field }) => [option, fields?.[field]]))
}
