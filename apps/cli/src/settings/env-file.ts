import { readFileSync, statSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { decodeText, messageOf } from '@sluice/foundation'
import leven from 'leven'
import { installedPath } from '../installation.js'

/** Matches a `NAME=value` statement. A quoted value may span several lines. */
const STATEMENT =
  /^[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=([^\S\n]*(?:"[^"]*"|'[^']*'|`[^`]*`)?[^\n]*)/gm

/** Path of `.env.example`, which lists every setting. A test checks that list against the source code. */
const EXAMPLE = installedPath('.env.example')

const PREFIX = /^(SLUICE|BROKER|WRITE_MANAGER|READ_MANAGER|LOAD_BALANCER)_/
/** Settings whose names an application may also use for its own purposes. */
const COMMON_NAME = /_(HOST|PORT|URLS?|ID)$/

/** Maximum edit distance at which an unknown name is treated as a misspelt setting. */
const misspellingMax = 2

export interface EnvFileReport {
  /** Warnings about misspelt names, in the file or the environment, and about lines that are not settings. */
  readonly notices: readonly string[]
  readonly failure?: string
}

/**
 * Adds the settings in a file such as `.env` to the environment. Variables that are already set keep their values.
 *
 * @param isShared whether the file also belongs to another application; only names that start with `SLUICE_` are then
 * read
 */
export function loadEnvFile(path: string, env: NodeJS.ProcessEnv, isShared = false): EnvFileReport {
  const known = knownSettings()
  const misspelt = Object.keys(env).flatMap((name) => {
    const meant = PREFIX.test(name) ? similarSetting(name, known) : undefined
    return meant === undefined ? [] : [`The variable ${name} is not a setting; did you mean ${meant}?`]
  })
  try {
    const { settings, ignored } = readEnvFile(path, known, isShared)
    for (const [name, value] of settings) env[name] ??= value
    return { notices: [...misspelt, ...ignored] }
  } catch (error) {
    return { notices: misspelt, failure: messageOf(error) }
  }
}

interface EnvFile {
  readonly settings: ReadonlyMap<string, string>
  readonly ignored: readonly string[]
}

/**
 * A missing file has no settings.
 * @throws Error if the file cannot be read or a value is not valid text
 */
function readEnvFile(path: string, known: ReadonlySet<string>, isShared: boolean): EnvFile {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return { settings: new Map(), ignored: [] }
  // It may be a Python virtual environment, or a directory that a container engine created for a missing bind mount.
  if (stats.isDirectory())
    return { settings: new Map(), ignored: [`${path} is a directory, so no settings were read from it`] }
  return parseEnvFile(path, decodeText(read(path)).replace(/\r\n?/g, '\n'), known, isShared)
}

function read(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const reason = code === 'EACCES' ? 'permission denied' : (code ?? 'unknown error')
    throw new Error(`The settings in ${path} cannot be read: ${reason}`, { cause })
  }
}

function parseEnvFile(path: string, text: string, known: ReadonlySet<string>, isShared: boolean): EnvFile {
  const settings = new Map<string, string>()
  const ignored: string[] = []
  const lineOf = (index: number): string => `${path}, line ${text.slice(0, index).split('\n').length}`
  const rest = text.replace(STATEMENT, (statement: string, name: string, value: string, index: number) => {
    if (isShared && !/^SLUICE_/i.test(name)) {
      if (known.has(name) && PREFIX.test(name) && !COMMON_NAME.test(name))
        ignored.push(`${lineOf(index)}: ${name} is not read from a project's file; set it in the environment`)
      return statement.replace(/[^\n]/g, '')
    }
    // Replace the typographic quotes that some editors put around a value.
    const plain = value.replace(/^\s*[“”„‘’](.*?)[“”’](?=\s*(?:#|$))/, '"$1"')
    const parsed = parseEnv(`VALUE=${plain}`)['VALUE'] ?? ''
    const where = lineOf(index)
    if (parsed.includes('\ufffd'))
      throw new Error(`${where}: the value of ${name} is not valid UTF-8. Save the file as UTF-8.`)
    settings.set(name, parsed)
    const mistake = nameMistake(name, known)
    if (mistake !== undefined) ignored.push(`${where}: ${mistake}`)
    // Keep the line breaks, so that the remaining lines keep their numbers.
    return statement.replace(/[^\n]/g, '')
  })
  if (isShared) return { settings, ignored }
  for (const [index, line] of rest.split('\n').entries())
    if (!/^\s*(#|$)/.test(line))
      ignored.push(`${path}, line ${index + 1} is ignored: write a setting as NAME=value`)
  return { settings, ignored }
}

export function nameMistake(name: string, known = knownSettings()): string | undefined {
  const meant = similarSetting(name, known)
  if (meant !== undefined) return `${name} is not a setting; did you mean ${meant}?`
  return PREFIX.test(name) && known.size > 0 && !known.has(name)
    ? `${name} is not a Sluice setting`
    : undefined
}

/** Empty if `.env.example` is missing, which turns off the warnings about misspelt settings. */
function knownSettings(): ReadonlySet<string> {
  if (statSync(EXAMPLE, { throwIfNoEntry: false }) === undefined) return new Set()
  const example = readFileSync(EXAMPLE, 'utf8')
  return new Set([...example.matchAll(/^#?([A-Z][A-Z0-9_]+)=/gm)].map(([, name]) => name!))
}

/** Returns the setting of which `name` is probably a misspelling. */
function similarSetting(name: string, known: ReadonlySet<string>): string | undefined {
  if (known.has(name)) return undefined
  const written = name.toUpperCase().replaceAll(/[.-]/g, '_')
  const [closest] = [...known]
    .map((setting) => ({ setting, distance: leven(written, setting) }))
    .filter(({ distance }) => distance <= misspellingMax)
    .sort((a, b) => a.distance - b.distance)
  return closest?.setting
}
