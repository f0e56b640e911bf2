/** Generates the table of the workers' promises from the entries that their contract tests. */
import { WORKER_KINDS, WORKER_PROMISES } from '../../e2e/dist/checks/worker-promises.js'

const INTRODUCTION = `# What each worker promises

Each "Yes" is tested against a real broker, with the same scenario for every worker. Workers of different kinds can share a group.`

export default async function generate() {
  const kinds = Object.values(WORKER_KINDS)
  const rows = [
    ['Promise', ...kinds.map(({ title }) => title)],
    ['-', ...kinds.map(() => '-')],
    ...Object.entries(WORKER_PROMISES).map(([name, text]) => [
      text,
      ...kinds.map(({ keeps }) => (keeps[name] === true ? 'Yes' : `No: ${keeps[name]}`)),
    ]),
  ]
  const table = rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n')
  return { 'docs/reference/workers.md': `${INTRODUCTION}\n\n${table}\n` }
}
