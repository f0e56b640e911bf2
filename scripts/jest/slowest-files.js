import { relative } from 'node:path'

const FILE_COUNT = 10

/** A Jest reporter that lists the slowest files of a run, unless the run has only a few. */
export default class SlowestFiles {
  onRunComplete(_contexts, { testResults }) {
    if (testResults.length <= FILE_COUNT) return
    const lines = testResults
      .toSorted((a, b) => b.perfStats.runtime - a.perfStats.runtime)
      .slice(0, FILE_COUNT)
      .map(({ testFilePath, perfStats }) => {
        const seconds = (perfStats.runtime / 1000).toFixed(0)
        return `${seconds.padStart(6)} s  ${relative('.', testFilePath)}`
      })
    process.stderr.write(`\nSlowest test files:\n${lines.join('\n')}\n`)
  }
}
