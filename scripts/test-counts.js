/**
 * Prints the combined test counts of several Jest runs, and fails if a test failed or a run has no passing tests or no results.
 * Each failure is summarised before the counts, so that the end of a long log lists all of them.
 */
import { existsSync, readFileSync } from 'node:fs'
import { basename, relative } from 'node:path'
import { stripVTControlCharacters } from 'node:util'

const FAILURE_CHARACTERS_MAX = 400

const { present = [], missing = [] } = Object.groupBy(process.argv.slice(2), (file) =>
  existsSync(file) ? 'present' : 'missing',
)
for (const file of missing)
  console.log(`FAIL ${basename(file, '.json')}: Jest wrote no results, so the counts lack its tests`)
const runs = present.map((file) => JSON.parse(readFileSync(file, 'utf8')))
const failed = runs.flatMap((run) => run.testResults).filter(({ status }) => status === 'failed')
for (const { name, message } of failed) {
  const text = stripVTControlCharacters(message).replaceAll(/\s+/g, ' ')
  const place = /[\w/-]+\.(?:test|browser)\.ts:\d+/.exec(text)?.[0] ?? relative('.', name)
  console.log(`FAIL ${place}\n ${text.slice(0, FAILURE_CHARACTERS_MAX)}`)
  console.log(`  repeat with: .ci/run ${relative('.', name)}`)
}
const sum = (count) => runs.reduce((total, run) => total + run[count], 0)
console.log(
  `${sum('numPassedTests')} passed, ${sum('numFailedTests')} failed, ${sum('numPendingTests')} skipped`,
)
if (runs.some((run) => run.numPassedTests === 0) || failed.length + missing.length > 0) process.exitCode = 1
