import { currentNameOf } from '@sluice/contracts'
import { type GroupSetting, groupSettings } from '@sluice/domain'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseDuration, parseNatural, parseWhole } from './quantity.js'
import type { SettingFlags } from './topic-flags.js'

const SETTINGS = groupSettings(['windowMs', 'autoOffsetReset']).flatMap(({ flag, ...setting }) =>
  flag === undefined ? [] : { ...setting, flag },
)
export const WORKER_SETTINGS = SETTINGS.filter(({ needsAdmin }) => needsAdmin !== true)

export function withGroupSettings(
  command: Command,
  settings: readonly Pick<GroupSetting, 'type' | 'flag' | 'isNullable'>[] = SETTINGS,
): Command {
  for (const setting of settings) command.addOption(optionOf(setting, ...setting.flag!))
  return command
}

function optionOf(
  { type, isNullable }: Pick<GroupSetting, 'type' | 'isNullable'>,
  syntax: string,
  help: string,
): Option {
  if (isNullable === true)
    return new Option(syntax, `${help}; "none" removes the setting`).argParser((text) =>
      text === 'none' ? text : parseNatural(text),
    )
  if (type.kind === 'limit' || type.kind === 'rate') {
    const parse = type.kind === 'rate' ? parseRate : parseWhole
    return new Option(syntax, `${help}; "none" removes the limit`).argParser((text) =>
      text === 'none' ? 0 : parse(text),
    )
  }
  const option = new Option(syntax, help)
  if ('min' in type && type.min < 0) return option.argParser(parseSigned)
  if ('min' in type) return option.argParser(type.kind === 'ms' ? parseDuration : parseWhole)
  if ('choices' in type) return option.choices(type.choices)
  return type.kind === 'boolean' ? option.choices(['on', 'off']) : option
}

function parseSigned(text: string): number {
  if (/^-?[0-9]+$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be an integer such as 10 or -1.')
}

function parseRate(text: string): number {
  if (/^[0-9]+(\.[0-9]+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a number such as 10 or 0.5, or "none".')
}

/** Converts the flags of `sluice group alter` to the fields of the API request. Throws if no setting was given. */
export function settingsFields(flags: SettingFlags): object {
  const fields = givenSettings(flags)
  if (Object.keys(fields).length > 0) return fields
  throw new Error('Specify a setting to change, such as --max-deliveries 10. --help lists them.')
}

export function givenSettings(
  flags: SettingFlags,
  settings: readonly Required<Pick<GroupSetting, 'type' | 'field' | 'flag'>>[] = SETTINGS,
): object {
  const fields: Record<string, unknown> = {}
  for (const { type, field, flag } of settings) {
    const value = flags[new Option(...flag).attributeName()]
    // Commander would replace a parser's null with an empty string.
    if (value === 'none' && 'min' in type) fields[currentNameOf(field)] = null
    else if (value !== undefined)
      fields[currentNameOf(field)] = type.kind === 'boolean' ? value === 'on' : value
  }
  return fields
}
