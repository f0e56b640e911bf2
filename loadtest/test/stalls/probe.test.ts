import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { json } from 'node:stream/consumers'
import { expect, test } from '@jest/globals'
import {
  PROBE_DIRECTORY,
  PROBE_PROFILES,
  type ProbeReport,
  probeSocket,
} from '../../src/stalls/probe-report.js'

const PROBE = new URL('../../dist/stalls/probe.js', import.meta.url).href
/** Each line of input names a piece of work. */
const PROGRAM = `
const cpuMs = () => parseInt(require('fs').readFileSync('/proc/self/schedstat', 'latin1')) / 1e6
function spin(ms) {
  for (const end = cpuMs() + ms; cpuMs() < end; ) for (let n = 0; n < 1e6; n++) globalThis.last = n
}
const works = {
  nothing() {},
  whole: () => spin(300),
  async sliced() {
    for (let n = 0; n < 60; n++) await new Promise(setImmediate).then(() => spin(5))
  },
  blocked: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300),
}
process.stdin.on('data', async (name) => console.log(await works[name]()))`

test('the probe reports the CPU time of the longest turn, and the function that used it', async () => {
  const directory = await mkdtemp(path.join(tmpdir(), 'sluice-probe-test-'))
  const env = { [PROBE_DIRECTORY]: directory, [PROBE_PROFILES]: 'true' }
  const child = spawn(process.execPath, ['--import', PROBE, '--input-type=commonjs', '-e', PROGRAM], { env })
  const reportAfter = async (work: string): Promise<ProbeReport> => {
    child.stdin.write(work)
    await once(child.stdout, 'data')
    return (await json(connect(probeSocket(directory, child.pid!)))) as ProbeReport
  }
  try {
    await reportAfter('nothing')
    const whole = await reportAfter('whole')
    expect(whole.longestTurnMs).toBeGreaterThanOrEqual(290)
    expect(whole.hottest[0]).toContain('spin')

    const sliced = await reportAfter('sliced')
    expect(sliced.cpuMs).toBeGreaterThanOrEqual(290)
    expect(sliced.turnCount).toBeGreaterThanOrEqual(60)
    expect(sliced.longestTurnMs).toBeLessThan(150)

    expect((await reportAfter('blocked')).longestTurnMs).toBeLessThan(150)
  } finally {
    child.kill()
    await rm(directory, { recursive: true })
  }
}, 60_000)
