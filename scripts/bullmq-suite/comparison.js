import { basename } from 'node:path'

/** The kinds of reason whose tests are not part of the figure. The others are `bug`, `throws`, `table` and `timing`. */
const UNCOUNTED = new Set(['redis', 'flows', 'clock', 'skipped'])
/** The uncounted kinds whose tests another backend could pass. They are part of the second figure. */
const POSSIBLE = ['flows', 'clock']

/** The error of a test that uses its fake clock. Such a test needs no entry in the list. */
export const NEEDS_CLOCK = 'This test needs a fake clock.'

/**
 * Compares Vitest's report with the list, whose reasons have the form `<kind>: <explanation>`. A test of the kind `timing`
 * or in `passInFastRuns` passes in some runs, and always counts as failed.
 */
export function compare(report, expected, files) {
  const reasons = new Map(
    Object.entries(expected.reasons).flatMap(([reason, names]) => names.map((name) => [name, reason])),
  )
  const results = resultsOf(report)
  const surprises = []
  const counts = {}
  for (const [name, { hasPassed, needsClock }] of results) {
    const listed = reasons.get(name)?.split(':')[0] ?? (needsClock ? 'clock' : undefined)
    const mayPass = listed === 'timing' || expected.passInFastRuns.includes(name)
    if (!hasPassed && listed === undefined) surprises.push(`Fails without a reason: ${name}`)
    if (hasPassed && listed !== undefined && !mayPass) surprises.push(`Passes, but is listed: ${name}`)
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
  const possible = [
    ...POSSIBLE.map((kind) => counts[kind] ?? 0),
    ...Object.values(expected.omittedTestCounts),
  ]
  const shareOf = (count) => `${passed} of ${count} tests pass (${((100 * passed) / count).toFixed(1)} %).`
  const summary = [
    entries.map((entry) => entry.join(' ')).join(', '),
    shareOf(total),
    `With those that need flows or a fake clock, ${shareOf(possible.reduce((sum, count) => sum + count, total))}`,
  ]
  return { surprises, summary }
}

/** Some tests share a title, so the later ones get a suffix. */
function resultsOf({ testResults }) {
  const results = new Map()
  for (const file of testResults)
    for (const { ancestorTitles, title, status, failureMessages } of file.assertionResults) {
      let name = [basename(file.name, '.test.ts'), ...ancestorTitles, title].join(' > ')
      while (results.has(name)) name += ' (again)'
      const needsClock = failureMessages.some((message) => message?.includes(NEEDS_CLOCK))
      results.set(name, { hasPassed: status === 'passed', needsClock })
    }
  return results
}
