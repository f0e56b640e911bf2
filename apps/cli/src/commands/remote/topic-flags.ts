import { currentNameOf } from '@sluice/contracts'
import type { TopicSetting } from '@sluice/domain'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseDuration, parseSize } from './quantity.js'

const QUANTITIES = {
  ms: { placeholder: '<time>', parse: parseDuration },
  bytes: { placeholder: '<size>', parse: parseSize },
  count: { placeholder: '<number>', parse: parseCount },
}

export type SettingFlags = Readonly<Record<string, unknown>>

export function withSettingFlags(command: Command, settings: readonly TopicSetting[]): Command {
  for (const option of settings.flatMap(optionsOf)) command.addOption(option)
  return command
}

/** Returns the request fields for the flags. A field is `undefined` if its flag is absent. */
export function settingFieldsOf(
  flags: SettingFlags,
  settings: readonly TopicSetting[],
): Record<string, unknown> {
  const fields: Record<string, unknown> = {}
  for (const { field, flag } of settings) {
    const value = flags[new Option(`--${flag.name}`).attributeName()]
    fields[currentNameOf(field)] = value === 'none' && flag.reset !== undefined ? null : value
  }
  return fields
}

function optionsOf({ type, flag: { name, help, reset } }: TopicSetting): readonly Option[] {
  if (type === 'switch') return [new Option(`--${name}`, help), new Option(`--no-${name}`, reset)]
  if (typeof type !== 'string') return [new Option(`--${name} <level>`, help).choices(type)]
  const { placeholder, parse } = QUANTITIES[type]
  const syntax = `--${name} ${placeholder}`
  if (reset === undefined) return [new Option(syntax, help).argParser(parse)]
  // Commander treats null as a missing value, so `none` stays a string here.
  const parseOrNone = (text: string): number | 'none' => (text === 'none' ? text : parse(text))
  return [new Option(syntax, `${help}; "none" ${reset}`).argParser(parseOrNone)]
}

function parseCount(text: string): number {
  if (/^[1-9][0-9]{0,14}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a positive integer of at most 15 digits.')
}
