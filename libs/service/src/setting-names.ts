import { readFileSync } from 'node:fs'
import { nameMistake, type SettingNames } from '@sluice/foundation'
import { ConfigError, isServiceLink } from './env-reader.js'

/** Lists every setting, which a test checks. This file is three folders below it, both when compiled and when bundled. */
const EXAMPLE = '../../../.env.example'

const FILE_SUFFIX = '_FILE'

const RENAMED = new Map([
  ['SLUICE_PARTITION_PATIENCE_MS', 'SLUICE_PARTITION_TIMEOUT_MS'],
  ['SLUICE_ANSWER_BYTES_MAX', 'SLUICE_RESPONSE_BYTES_MAX'],
  ['LOAD_BALANCER_ANSWER_BYTES_MAX', 'LOAD_BALANCER_RESPONSE_BYTES_MAX'],
  ['SLUICE_TLS_PLAIN', 'SLUICE_TLS_OPTIONAL'],
])

const ALWAYS_ON = new Set(['READ_MANAGER_TOLERATE_MAINTENANCE'])

export const SETTING_PREFIX = /^(SLUICE|BROKER|WRITE_MANAGER|READ_MANAGER|LOAD_BALANCER)_/
/** Names that an application may also use for its own purposes. */
export const COMMON_NAME = /^(?!SLUICE_).*_(HOST|PORT|URL|ID)S?$/

export function settingNames(): SettingNames {
  const example = readFileSync(new URL(EXAMPLE, import.meta.url), 'utf8')
  const known = new Set(Array.from(example.matchAll(/^#?([A-Z][A-Z0-9_]+)=/gm), ([, name]) => name!))
  // Other programs take a secret or a key in the variable itself, as in SLUICE_JWT_SECRET.
  const files = [...known].filter((name) => name.endsWith(FILE_SUFFIX))
  const inline = files
    .map((name) => [name.slice(0, -FILE_SUFFIX.length), name] as const)
    .filter(([name]) => !known.has(name))
  return { known, renamed: new Map([...RENAMED, ...inline]), alwaysOn: ALWAYS_ON }
}

/** @throws ConfigError if a variable is a misspelt or former setting, which would have no effect */
export function checkSettingNames(env: NodeJS.ProcessEnv): void {
  const names = settingNames()
  const mistakes = Object.entries(env)
    .filter(([name]) => SETTING_PREFIX.test(name) && !COMMON_NAME.test(name))
    .filter(([name, text = '']) => text.trim() !== '' && !isServiceLink(name, text))
    .flatMap(([name]) => nameMistake(name, names) ?? [])
  if (mistakes.length > 0) throw new ConfigError(mistakes)
}
