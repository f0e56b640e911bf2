import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { processState } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { examplesOf, ROOT } from './documented-code.js'
import { projectWithPackage, run } from './packed-package.js'

let project: string
beforeAll(async () => {
  project = await projectWithPackage()
  symlinkSync(path.join(ROOT, 'node_modules/vitest'), path.join(project, 'node_modules/vitest'))
}, 600_000)

describe('the example of docs/guides/testing.md passes under', () => {
  const jest = path.join(ROOT, 'node_modules/jest/bin/jest.js')
  test.each([
    ['node:test', 'mjs', ['--test', '--test-reporter=tap'], '# pass 1\n'],
    ['Jest', 'cjs', [jest, '--json'], '"numPassedTests":1,'],
    ['Vitest', 'ts', ['node_modules/vitest/vitest.mjs', 'run', '--reporter=tap-flat'], '1..1\nok 1 '],
  ])('%s', async (_runner, language, args, passed) => {
    const { text } = examplesOf('docs/guides/testing.md').find((example) => example.language === language)!
    const file = /^\/\/ ([\w.]+),/.exec(text)![1]!
    writeFileSync(path.join(project, file), text)
    expect(await run(project, process.execPath, ...args, file)).toContain(passed)
  })
})

describe('a test broker leaves no process and no file behind', () => {
  let temporary: string
  beforeEach(() => {
    temporary = mkdtempSync(path.join(tmpdir(), 'sluice-tmp-'))
    chmodSync(temporary, 0o755)
  })
  afterEach(() => rmSync(temporary, { recursive: true, force: true }))

  /** Runs a program that starts a broker, prints a line, and continues with `then` when its input ends. */
  async function startProgram(then: string) {
    const script = `
      import { startTestBroker } from 'sluice/testing'
      const broker = await startTestBroker()
      console.log('started')
      for await (const chunk of process.stdin);
      ${then}`
    const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
      cwd: project,
      env: { ...process.env, TMPDIR: temporary },
      stdio: ['pipe', 'pipe', 'inherit'],
      detached: true,
    })
    const exited = once(child, 'exit')
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    expect((await lines.next()).value).toBe('started')
    const folders = readdirSync(temporary)
    expect(folders).toHaveLength(1)
    const { processes } = JSON.parse(
      readFileSync(path.join(temporary, folders[0]!, 'cluster.json'), 'utf8'),
    ) as {
      processes: { pid: number }[]
    }
    return { child, exited, lines, pids: [...new Set(processes.map(({ pid }) => pid))] }
  }

  const leftovers = (pids: readonly number[]): unknown[] => [
    ...pids.filter((pid) => processState(pid).kind === 'running'),
    ...readdirSync(temporary),
  ]
  const untilGone = (pids: readonly number[]): Promise<void> =>
    until(
      () => leftovers(pids).length === 0,
      60_000,
      () => `left behind: ${leftovers(pids).join(', ')}`,
    )

  test('when stop() has resolved', async () => {
    const { child, exited, pids } = await startProgram('await broker.stop(); await broker.stop()')
    expect(pids).toHaveLength(2)
    child.stdin.end()
    expect(await exited).toEqual([0, null])
    expect(leftovers(pids)).toEqual([])
  })

  test('when the test forgets to stop it, which does not keep the test alive', async () => {
    const { child, exited, pids } = await startProgram('')
    child.stdin.end()
    expect(await exited).toEqual([0, null])
    await untilGone(pids)
  })

  test("when the test's process group is killed", async () => {
    const { child, exited, pids } = await startProgram('')
    process.kill(-child.pid!, 'SIGKILL')
    expect(await exited).toEqual([null, 'SIGKILL'])
    await untilGone(pids)
  })

  test('when the broker is killed, which stop() reports', async () => {
    const { child, lines, pids } = await startProgram(
      'await broker.stop().catch(({ code }) => console.log(code))',
    )
    process.kill(pids[0]!, 'SIGKILL')
    child.stdin.end()
    expect((await lines.next()).value).toBe('CRASHED')
    await untilGone(pids)
  })

  test('once the next one has started, when both were killed', async () => {
    const { child, exited, pids } = await startProgram('')
    child.kill('SIGSTOP')
    process.kill(pids[0]!, 'SIGKILL')
    child.kill('SIGKILL')
    await exited
    await until(
      () => leftovers(pids).length === 1,
      60_000,
      () => 'PostgreSQL outlives its broker',
    )
    const next = await startProgram('await broker.stop()')
    next.child.stdin.end()
    await next.exited
    expect(leftovers([...pids, ...next.pids])).toEqual([])
  })
})
