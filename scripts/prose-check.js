/**
 * Checks documents, messages, comments, test titles and names for paraphrases of the field's terms, and for placeholders.
 * The arguments are the files or folders to check; the default is the whole repository.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { hasProse, passagesOf } from './prose/passages.js'
import { RULES } from './prose/rules.js'

const RULES_FILE = 'scripts/prose/rules.js'
/** A line after this comment keeps its wording, because clients of an older system match on it. */
const KEPT_WORDING = '// Clients of the earlier system match on this wording.'

/** @type {(path: string) => Generator<string>} */
function* findings(path) {
  const source = readFileSync(path, 'utf8')
  for (const { start, text } of passagesOf(path, source))
    for (const { pattern, advice } of RULES)
      for (const match of text.matchAll(pattern)) {
        const lines = source.slice(0, start + match.index).split('\n')
        if (lines.at(-2)?.trim() === KEPT_WORDING) continue
        yield `${path}:${lines.length}: "${match[0].replace(/\s[\s*/#]*/g, ' ')}": ${advice}`
      }
}

const { positionals } = parseArgs({ allowPositionals: true })
const listing = ['ls-files', '-z', '--cached', '--others', '--exclude-standard', '--', ...positionals]
const paths = execFileSync('git', listing, { encoding: 'utf8' })
  .split('\0')
  .filter((path) => hasProse(path) && path !== RULES_FILE && existsSync(path))
const found = paths.flatMap((path) => [...findings(path)])
for (const finding of found) console.log(finding)
console.log(`${found.length} findings in ${paths.length} files`)
process.exitCode = found.length > 0 || paths.length === 0 ? 1 : 0
