import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, test } from '@jest/globals'

const NODES = [...new Set([process.execPath, process.env['SLUICE_TEST_OTHER_NODE'] ?? process.execPath])]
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
console.log(JSON.stringify({ afterPool, afterLoop: await sampled(), hasClock: 'function' === typeof process.threadCpuUsage }))
`

test.each(NODES.flatMap((node) => ['with', 'without'].map((variant) => [variant, node] as const)))(
  'without schedstat, work in the thread pool is no stall, %s the threadCpuUsage of %s',
  async (variant, node) => {
    const { stdout } = await promisify(execFile)(node, ['--input-type=module', '-e', PROGRAM, variant])
    const { hasClock, ...counts } = JSON.parse(stdout) as Record<string, unknown>
    expect(counts).toEqual({ afterPool: 0, afterLoop: hasClock === true ? 1 : 0 })
  },
)
