import { basename } from 'node:path'

/** The kinds of reason whose tests are not part of the figure. The others are `bug`, `throws`, `table` and `timing`. */
const UNCOUNTED = new Set(['redis', 'flows', 'clock', 'skipped'])

/**
 * Compares Vitest's report with the list, whose reasons have the form `<kind>: <explanation>`. A test of the kind `timing`
 * passes in some runs, and always counts as failed.
 */
export function compare(report, expected, files) {
  const reasons = new Map(
    Object.entries(expected.reasons).flatMap(([reason, names]) => names.map((name) => [name, reason])),
  )
  const results = resultsOf(report)
  const surprises = []
  const counts = {}
  for (const [name, hasPassed] of results) {
    const listed = reasons.get(name)?.split(':')[0]
    if (!hasPassed && listed === undefined) surprises.push(`Fails without a reason: ${name}`)
    if (hasPassed && listed !== undefined && listed !== 'timing')
      surprises.push(`Passes, but is listed: ${name}`)
    const kind = listed ?? (hasPassed ? 'passed' : 'unexplained')
    counts[kind] = (counts[kind] ?? 0) + 1
  }
  for (const file of files) {
    const isOwn = (name) => name.startsWith(`${file} > `)
    if (![...results.keys()].some(isOwn)) surprises.push(`No test has run in ${file}.`)
    for (const name of reasons.keys())
      if (isOwn(name) && !results.has(name)) surprises.push(`Is listed, but has not run: ${name}`)
  }
  const entries = Object.entries(counts)
  const total = entries.reduce((sum, [kind, count]) => sum + (UNCOUNTED.has(kind) ? 0 : count), 0)
  const { passed = 0 } = counts
  const figure = `${passed} of ${total} tests pass (${((100 * passed) / total).toFixed(1)} %).`
  return { surprises, summary: [entries.map((entry) => entry.join(' ')).join(', '), figure] }
}

/** Some tests share a title, so the later ones get a suffix. */
function resultsOf({ testResults }) {
  const results = new Map()
  for (const file of testResults)
    for (const { ancestorTitles, title, status } of file.assertionResults) {
      let name = [basename(file.name, '.test.ts'), ...ancestorTitles, title].join(' > ')
      while (results.has(name)) name += ' (again)'
      results.set(name, status === 'passed')
    }
  return results
}
