import { readFileSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import { UNDECODABLE } from './decode-text.js'
import { nameMistake, type SettingNames } from './setting-names.js'

/** The message contains no value, because any of them may be a secret. */
class EnvFileError extends Error {
  override readonly name = 'EnvFileError'
}

export interface EnvFile {
  readonly variables: ReadonlyMap<string, string>
  /** The numbers of the malformed lines that do not name a setting. */
  readonly ignoredLines: readonly number[]
  /** The first of those lines that could hide a setting, because it is as long as a key, or mentions Sluice. */
  readonly opaqueLine: number | undefined
  /** True for a file that may hide settings, such as an encrypted one. */
  readonly isBinary: boolean
}

const ASSIGNMENT = /^[ \t]*(?:export )?([\w.-]+)[ \t]*=[ \t]*(.?)/
/** Captures a line's first word, after a shell's or YAML's prefix, and then the words up to a `=` or `:`. */
const LEADING_NAME = /^\W*(?:(?:export|setx?|env|environment)\b\W*)?(([\w.-]+)[\w .-]*)/i
/** What follows a setting's name is a key, and not the rest of a longer name such as SLUICE_KEYCLOAK_CLIENT_SECRET. */
const JOINED_KEY = /^(?![A-Z]+(?:_[A-Z\d]+)*$)[^_].{15}/
/** Matches an assignment unless only empty quotes or a comment follow its `=`. */
const HAS_VALUE = /^[^=]*=(?![ \t]*(?:""|''|``)?(?:[ \t]*$|[ \t]+#|#[ \t]))/
const KEY_LENGTH_MIN = 32
const MAY_HIDE_SETTING = new RegExp(`.{${KEY_LENGTH_MIN}}|sluice`, 'is')
const ACCESS_SETTING = /_(?:ACCESS$|ADMIN_KEY|CLUSTER_SECRET|JWT)/
const TYPOGRAPHIC_QUOTES = /^[“”„‘’‚«»]|[“”‘’«»]$/

/**
 * Reads a file in `.env` format. Node's parser skips a malformed line, so each line that names a setting is checked too.
 * @param isWanted selects the variables to return, if the file also has those of another application
 * @throws EnvFileError if a setting would be ignored or altered
 */
export function readEnvFile(path: string, names: SettingNames, isWanted: (name: string) => boolean): EnvFile {
  const bytes = read(path)
  const text = legacyHookDecode(bytes)
  // UTF-8 that was appended to a UTF-16 file decodes as other characters.
  if ([...names.known].some((name) => bytes.includes(name) && !text.includes(name)))
    throw new EnvFileError(`${path} mixes two encodings. Save it as UTF-8.`)
  const lines = text.split(/\r\n?|\n/).map(forNodesParser)
  const parsed = new Map(Object.entries(parseEnv(lines.join('\n')) as Record<string, string>))
  const continued = continuationsOf(lines)
  const codeMistake = (line: string): string | undefined =>
    line.includes('\0')
      ? binaryMistake(line, names)
      : (lineMistake(line, names, parsed) ?? valueMistake(line, parsed, isWanted))
  const ignoredLines: number[] = []
  for (const [index, line] of lines.entries()) {
    const isComment = /^\s*(#|$)/.test(line)
    const mistake = commentMistake(line, names) ?? (isComment ? undefined : codeMistake(line))
    if (mistake !== undefined) throw new EnvFileError(`${path}, line ${index + 1}: ${mistake}`)
    if (!isComment && !ASSIGNMENT.test(line) && !continued.has(index)) ignoredLines.push(index + 1)
  }
  const variables = new Map([...parsed].filter(([name]) => /^[\w.-]+$/.test(name) && isWanted(name)))
  const opaqueLine = ignoredLines.find((number) => MAY_HIDE_SETTING.test(lines[number - 1]!))
  return { variables, ignoredLines, opaqueLine, isBinary: lines.some((line) => line.includes('\0')) }
}

/** Returns the indexes of the lines that continue a quoted value, up to its closing quote. */
function continuationsOf(lines: readonly string[]): ReadonlySet<number> {
  const continued = new Set<number>()
  for (const [index, line] of lines.entries()) {
    const [start = '', , quote = ''] = ASSIGNMENT.exec(line) ?? []
    const closes = (text: string): boolean => text.replaceAll(`\\${quote}`, '').includes(quote)
    if (continued.has(index) || !/["'`]/.test(quote) || closes(line.slice(start.length))) continue
    const end = lines.findIndex((later, at) => at > index && closes(later))
    for (let at = index + 1; at <= end; at++) continued.add(at)
  }
  return continued
}

function read(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const reason = code === 'EACCES' ? 'permission denied' : (code ?? 'unknown error')
    throw new EnvFileError(`The settings in ${path} cannot be read: ${reason}`, { cause })
  }
}

/** Node's parser takes the next line as the value if only spaces follow the `=`, and expects one space after `export`. */
function forNodesParser(line: string): string {
  return line.replace(/^[ \t]*export[ \t]+(?=\w)/, 'export ').replace(/^([^=]*=)[ \t]+$/, '$1')
}

/** UTF-16 without a byte-order mark has settings between its NUL bytes, whereas an encrypted file has none. */
function binaryMistake(line: string, { known }: SettingNames): string | undefined {
  const text = line.replaceAll('\0', '')
  return [...known].some((name) => text.includes(name))
    ? 'the file is not valid text. Save it as UTF-8.'
    : undefined
}

/** Appending to a file without a final line break can join a setting to a comment, which would leave the cluster open. */
function commentMistake(line: string, { known }: SettingNames): string | undefined {
  const [, before = '', name = '', value = ''] = /#(.*?)(?<!_)(SLUICE_\w+)=(\S+)\s*$/.exec(line) ?? []
  const isCommentedOut = /^#?\s*(?:export\s+)?$/.test(before)
  const isExample = /\s$/.test(before) && value.length < KEY_LENGTH_MIN
  if (!known.has(name) || !ACCESS_SETTING.test(name) || isCommentedOut || isExample) return undefined
  return `write ${name}=value, on a line of its own`
}

function lineMistake(line: string, names: SettingNames, parsed: EnvFile['variables']): string | undefined {
  const { known } = names
  const [, words = '', word = ''] = LEADING_NAME.exec(line) ?? []
  const isAssigned = ASSIGNMENT.exec(line)?.[1] === word
  const isSwallowed = (): boolean =>
    !parsed.has(word) || [...parsed.values()].some((value) => hasLaterLine(value, line))
  if (known.has(word) && isAssigned && isSwallowed())
    return `${word} is inside the value of an earlier line. Close the quote there.`
  const code = line.replaceAll(/(["'`]).*?\1/g, '').split('#')[0]!
  const misplaced = [...known].find(
    (name) =>
      (name === word && !isAssigned) ||
      // Without the `=`, a key becomes part of the name.
      (word.startsWith(name) && JOINED_KEY.test(word.slice(name.length))) ||
      // Appending to a file without a final line break joins the setting to the last value.
      (name !== word && (code.includes(` ${name}=`) || code.includes(`${name}=`, code.indexOf('=')))),
  )
  if (misplaced !== undefined) return `write ${misplaced}=value, on a line of its own`
  if (known.has(word) && isAssigned && parsed.get(word) === '' && HAS_VALUE.test(line))
    return `${word} would be empty. Quote a value that starts with #, and remove any later line that clears it.`
  if (isAssigned && parsed.get(word) === '') return undefined
  // The further words may be a value, so only a name is quoted.
  const isSplit = !isAssigned && nameMistake(words.trim(), names) !== undefined
  return nameMistake(word, names) ?? (isSplit ? 'the name of a setting has no spaces' : undefined)
}

/** A line's own opening quote can end the value that has swallowed its start. */
function hasLaterLine(value: string, line: string): boolean {
  const [start] = line.split(/["'`]/)
  return value
    .split('\n')
    .slice(1)
    .some((later) => later === line || later === start)
}

function valueMistake(
  line: string,
  parsed: EnvFile['variables'],
  isWanted: (name: string) => boolean,
): string | undefined {
  const [, name = '', first = ''] = ASSIGNMENT.exec(line) ?? []
  const value = parsed.get(name)
  if (value === undefined || !isWanted(name)) return undefined
  if (UNDECODABLE.test(value)) return `the value of ${name} is not valid text. Save the file as UTF-8.`
  if (!/["'`]/.test(first))
    return TYPOGRAPHIC_QUOTES.test(value)
      ? `the value of ${name} has typographic quotes. Replace them with " or '.`
      : undefined
  // The parser keeps a quote that is never closed, or closes it at the opening quote of a later value.
  const isOpen = value.startsWith(first) || /\n(export )?[A-Z][A-Z\d_]*=$/.test(value)
  return isOpen ? `the quote in the value of ${name} is not closed` : undefined
}
