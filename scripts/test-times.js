/**
 * Prints the slowest files of several Jest runs, by the sum of their wall and CPU time. The wall time includes waiting for a
 * core, and the CPU time omits the run's shared PostgreSQL server.
 */
import { existsSync, readFileSync } from 'node:fs'
import { basename, relative } from 'node:path'

const FILE_COUNT = 15

const column = (seconds) => (seconds?.toFixed(0) ?? '-').padStart(6)

for (const file of process.argv.slice(2).filter(existsSync)) {
  const cpuTimes = readCpuTimes(file.replace(/json$/, 'cpu'))
  const rows = JSON.parse(readFileSync(file, 'utf8'))
    .testResults.map(({ name, startTime, endTime }) => ({
      name,
      wall: (endTime - startTime) / 1000,
      cpu: cpuTimes.get(name),
    }))
    .toSorted((a, b) => b.wall + (b.cpu ?? 0) - a.wall - (a.cpu ?? 0))
  console.log(`\n== slowest of the ${rows.length} files of ${basename(file, '.json')}, in seconds`)
  console.log('  wall    CPU  file')
  for (const { name, wall, cpu } of rows.slice(0, FILE_COUNT))
    console.log(`${column(wall)} ${column(cpu)}  ${relative('.', name)}`)
}

/** A stage that passed in an earlier run has no CPU times. */
function readCpuTimes(file) {
  const lines = existsSync(file) ? readFileSync(file, 'utf8').trimEnd().split('\n') : []
  return new Map(lines.map((line) => JSON.parse(line)))
}
