import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from '@jest/globals'

const MODULE = new URL('../dist/stalls/stall-watch.js', import.meta.url)

/** Prints the number of stalls after work in the thread pool, and after work in the event loop. */
const PROGRAM = `
import { pbkdf2 } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
const { stallCount, watchStalls } = await import('${MODULE.href}')
const { openSync } = fs
fs.openSync = (file, ...rest) => openSync(String(file).replace('schedstat', 'missing'), ...rest)
syncBuiltinESMExports()
if (process.argv[1] === 'without') process.threadCpuUsage = undefined
const cpuMs = () => process.cpuUsage().user / 1000
const sampled = async () => (await setTimeout(60), await setImmediate(), stallCount())
await setImmediate()
watchStalls({ warn() {} })
for (let rounds = 100_000, tookMs = 0; tookMs < 200; rounds *= 2) {
  const start = cpuMs()
  await promisify(pbkdf2)('', '', rounds, 32, 'sha256')
  tookMs = cpuMs() - start
}
const afterPool = await sampled()
for (const end = cpuMs() + 300; cpuMs() < end; );
console.log(JSON.stringify({ afterPool, afterLoop: await sampled() }))
`

test.each([
  ['with', 1],
  ['without', 0],
])(
  'without schedstat, work in the thread pool is no stall, %s threadCpuUsage',
  async (variant, afterLoop) => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      '--input-type=module',
      '-e',
      PROGRAM,
      variant,
    ])
    expect(JSON.parse(stdout)).toEqual({ afterPool: 0, afterLoop })
  },
)
