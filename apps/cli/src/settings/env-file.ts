import { readFileSync, statSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { decodeText, messageOf } from '@sluice/foundation'
import leven from 'leven'
import { installedPath } from '../installation.js'

/** A statement `NAME=value`; a quoted value may go on over several lines. */
const STATEMENT =
  /^[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=([^\S\n]*(?:"[^"]*"|'[^']*'|`[^`]*`)?[^\n]*)/gm

/** The file `.env.example` lists every setting; a test compares it with the programs. */
const EXAMPLE = installedPath('.env.example')

const PREFIX = /^(SLUICE|BROKER|WRITE_MANAGER|READ_MANAGER|LOAD_BALANCER)_/

/** A name that differs from a setting by at most this many characters is taken for a misspelling of it. */
const misspellingMax = 2

/** What the user is told about a file of settings: sentences. */
export interface EnvFileReport {
  /** What has no effect: misspelt names in the file and in the environment, and lines that are no settings. */
  readonly notices: readonly string[]
  /** Why the file cannot be used. */
  readonly failure?: string
}

/**
 * Adds the settings of a file such as `.env` to the environment. A variable that is set already keeps its value.
 *
 * @param isShared the file is another program's as well: only names that begin with `SLUICE_` are ours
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

/** @throws Error with a sentence for the user when the file cannot be read, or a value in it is not text */
function readEnvFile(path: string, known: ReadonlySet<string>, isShared: boolean): EnvFile {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return { settings: new Map(), ignored: [] }
  // A Python environment, or what a container engine makes of a file that it cannot find.
  if (stats.isDirectory())
    return { settings: new Map(), ignored: [`${path} is a folder, so no settings were read from it`] }
  return parseEnvFile(path, decodeText(read(path)), known, isShared)
}

function read(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const reason = code === 'EACCES' ? 'this user may not read it' : (code ?? 'unknown error')
    throw new Error(`The settings in ${path} cannot be read: ${reason}`, { cause })
  }
}

function parseEnvFile(path: string, text: string, known: ReadonlySet<string>, isShared: boolean): EnvFile {
  const settings = new Map<string, string>()
  const ignored: string[] = []
  const lineOf = (index: number): string => `${path}, line ${text.slice(0, index).split('\n').length}`
  const rest = text.replace(STATEMENT, (statement: string, name: string, value: string, index: number) => {
    if (isShared && !/^SLUICE_/i.test(name)) return statement.replace(/[^\n]/g, '')
    // Of a value with typographic quotes, as some editors write them, only the quotes are changed.
    const plain = value.replace(/^\s*[“”„‘’](.*?)[“”’](?=\s*(?:#|$))/, '"$1"')
    const parsed = parseEnv(`VALUE=${plain}`)['VALUE'] ?? ''
    const where = lineOf(index)
    if (parsed.includes('\ufffd'))
      throw new Error(`${where}: the value of ${name} is not valid UTF-8. Save the file as UTF-8.`)
    settings.set(name, parsed)
    const mistake = nameMistake(name, known)
    if (mistake !== undefined) ignored.push(`${where}: ${mistake}`)
    // The line ends stay, so that what is left has the same line numbers.
    return statement.replace(/[^\n]/g, '')
  })
  if (isShared) return { settings, ignored }
  for (const [index, line] of rest.split('\n').entries())
    if (!/^\s*(#|$)/.test(line))
      ignored.push(`${path}, line ${index + 1} has no effect: a setting is written NAME=value`)
  return { settings, ignored }
}

/** Says why a name looks like a setting but is none. */
export function nameMistake(name: string, known = knownSettings()): string | undefined {
  const meant = similarSetting(name, known)
  if (meant !== undefined) return `${name} is not a setting; did you mean ${meant}?`
  return PREFIX.test(name) && known.size > 0 && !known.has(name)
    ? `${name} is not a setting of Sluice`
    : undefined
}

/** Empty in an installation that has no example file; no name is doubted there. */
function knownSettings(): ReadonlySet<string> {
  if (statSync(EXAMPLE, { throwIfNoEntry: false }) === undefined) return new Set()
  const example = readFileSync(EXAMPLE, 'utf8')
  return new Set([...example.matchAll(/^#?([A-Z][A-Z0-9_]+)=/gm)].map(([, name]) => name!))
}

/** The setting that a name was most likely meant to be; undefined for a setting, and for a name of something else. */
function similarSetting(name: string, known: ReadonlySet<string>): string | undefined {
  if (known.has(name)) return undefined
  const written = name.toUpperCase().replaceAll(/[.-]/g, '_')
  const [closest] = [...known]
    .map((setting) => ({ setting, distance: leven(written, setting) }))
    .filter(({ distance }) => distance <= misspellingMax)
    .sort((a, b) => a.distance - b.distance)
  return closest?.setting
}
