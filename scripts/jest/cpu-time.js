/** Records the CPU time of each test file in SLUICE_TEST_CPU_FILE, which `.ci/run` sets. Each line is `[path, seconds]`. */
import { appendFileSync, readFileSync } from 'node:fs'

const TICKS_PER_SECOND = 100
const file = process.platform === 'linux' ? process.env.SLUICE_TEST_CPU_FILE : undefined

/** Starts measuring a test file, and returns the function that ends the measurement. */
export function measureCpuTime(testPath) {
  if (file === undefined) return () => undefined
  const before = cpuSeconds()
  return () => appendFileSync(file, `${JSON.stringify([testPath, cpuSeconds() - before])}\n`)
}

/** Returns the CPU time of this process and of its children that have exited: `utime` to `cstime` in proc(5). */
function cpuSeconds() {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND
}
