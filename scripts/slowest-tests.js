/** Prints the slowest test files. The arguments are Jest's JSON result files. */
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'

const FILE_COUNT = 20

const files = process.argv
  .slice(2)
  .flatMap((file) => JSON.parse(readFileSync(file, 'utf8')).testResults)
  .map(({ name, startTime, endTime }) => ({
    name: relative('.', name),
    seconds: (endTime - startTime) / 1000,
  }))
  .sort((a, b) => b.seconds - a.seconds)
for (const { name, seconds } of files.slice(0, FILE_COUNT))
  console.log(`${seconds.toFixed(0).padStart(6)} s  ${name}`)
