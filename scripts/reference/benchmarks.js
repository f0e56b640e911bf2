/** Generates the table of benchmarks from the help of their command, because importing that command would run it. */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { code, table } from './parts/markdown.js'

const PROGRAM = fileURLToPath(new URL('../../loadtest/dist/main.js', import.meta.url))

const INTRODUCTION = `# Benchmarks

Run one with \`npm run bench -- <name>\`, and add \`--help\` for its options and the programs that it needs. [Performance](../internals/performance.md) has the results.`

export default async function generate() {
  const help = execFileSync(process.execPath, [PROGRAM, '--help'], { encoding: 'utf8' })
  // The help continues a long summary on a line with a deeper indent.
  const commands = help.slice(help.indexOf('\nCommands:\n')).replaceAll(/\n {3,}/g, ' ')
  const rows = Array.from(commands.matchAll(/^ {2}([\w-]+)(?: \[options\])? {2,}(.+)$/gm))
    .map(([, name, summary]) => [code(name), summary])
    .sort(([one], [other]) => one.localeCompare(other, 'en'))
  return {
    'docs/reference/benchmarks.md': `${INTRODUCTION}\n\n${table(['benchmark', 'what it measures'], rows)}\n`,
  }
}
