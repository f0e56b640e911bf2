/** Generates the tables of the drills, the simulation's scenarios and their invariants. */
import { readdirSync, readFileSync } from 'node:fs'
import { SUITES } from '../../e2e/dist/checks/invariants.js'
import { program } from '../../e2e/dist/drills/program.js'
import { SCENARIO_PURPOSES } from '../../e2e/dist/drills/simulate/scenarios.js'
import { code, table } from './parts/markdown.js'

export default async function generate() {
  const drills = program.commands.map((drill) => [code(drill.name()), drill.description()])
  const scenarios = Object.entries(SCENARIO_PURPOSES).map(([name, purpose]) => [code(name), purpose])
  const blocks = [
    '# Drills and their checks',
    'Run a drill with `npm run drill -- <name>`. [Reliability](../internals/reliability.md) describes the faults and the results.',
    table(['drill', 'what it does'], drills),
    '## Scenarios',
    'The drill `simulate` takes one of these as `--scenario`.',
    table(['scenario', 'what it checks'], scenarios),
    ...SUITES.flatMap(sectionOf),
  ]
  return { 'docs/reference/drills.md': `${blocks.join('\n\n')}\n` }
}

function sectionOf({ title, folders, invariants }) {
  const source = folders.map(sourceOf).join('\n')
  const rows = invariants.map(({ checks, invariant }) => {
    const stale = checks.find((check) => !isReported(check, source))
    if (stale !== undefined)
      throw new Error(
        `No code in ${folders.join(', ')} reports ${stale}. Update e2e/src/checks/invariants.ts.`,
      )
    return [checks.map(code).join(', '), invariant]
  })
  return [`## ${title}`, table(['check', 'invariant'], rows)]
}

/** Returns whether the source has a check's name, as a string or as a template that computes its last word. */
function isReported(check, source) {
  return source.includes(`'${check}'`) || source.includes(`\`${check.replace(/-\w+$/, '')}-\${`)
}

/** Joins a folder's files, without those that only refer to checks. */
function sourceOf(folder) {
  const url = new URL(`../../e2e/src/${folder}/`, import.meta.url)
  return readdirSync(url, { recursive: true })
    .filter((file) => file.endsWith('.ts') && !/mutants|invariants/.test(file))
    .map((file) => readFileSync(new URL(file, url), 'utf8'))
    .join('\n')
}
