/* Runs the scripts of `.ci` with fake stages, in a repository of its own. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const WAIT_MS = 60_000
/**
 * Logs its name, and writes the results of a passed test if it gets Jest's options. It fails if `<name>.fails` exists. If
 * `<name>.hangs` does, it waits for a signal, and then exits with 0.
 */
const FAKE = `
if [ $# = 3 ]; then echo '{"testResults":[],"numPassedTests":1,"numFailedTests":0,"numPendingTests":0}' >"\${3#*=}"; fi
trap 'exit 0' HUP INT TERM
echo "$1" >>ran.log
while [ -e "$1.hangs" ]; do sleep 0.1; done
[ ! -e "$1.fails" ]`
const STAGES = `
setup required_stage build sh fake.sh build
test_stage stage first sh fake.sh first
test_stage background_stage beside sh fake.sh beside
test_stage stage last sh fake.sh last`
const ALL = ['beside', 'build', 'first', 'last']

let folder: string

const pathOf = (name: string) => path.join(folder, name)
const write = (name: string, content = '') => writeFileSync(pathOf(name), content)
const git = (...args: string[]) =>
  execFileSync('git', ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args], {
    cwd: folder,
    encoding: 'utf8',
  })
const ran = () => readFileSync(pathOf('ran.log'), 'utf8').split('\n').filter(Boolean).sort()

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'sluice-stages-'))
  write('fake.sh', FAKE)
  write('source.txt')
  write('.gitignore', ['.sluice/', 'tmp.*', '*.log', '*.hangs', '*.fails'].join('\n'))
  git('init', '--quiet')
  git('add', '.')
  git('commit', '--quiet', '-m', 'First')
})
afterEach(() => rmSync(folder, { recursive: true }))

/** Starts a run in its own process group, as a terminal does. */
function start({ stages = STAGES, isResumable = true } = {}) {
  write('ran.log')
  const script = `source "$1/.ci/stages.sh"
    ${isResumable ? 'make_resumable' : ''}
    ${stages}
    finish node "$1/scripts/test-counts.js" "\${results[@]}"`
  const child = spawn('bash', ['-euo', 'pipefail', '-c', script, '.ci/run', ROOT], {
    cwd: folder,
    env: { ...process.env, TMPDIR: folder },
    detached: true,
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const ended = Promise.all([text(child.stdout), once(child, 'close')]).then(([output]) => ({
    status: child.exitCode,
    ran: ran(),
    counts: output.trimEnd().split('\n').at(-1),
    output,
  }))
  return { ended, signal: (signal: string) => process.kill(-child.pid!, signal) }
}

const run = (options?: Parameters<typeof start>[0]) => start(options).ended
const passed = (names: readonly string[]) => ({
  status: 0,
  ran: names,
  counts: '3 passed, 0 failed, 0 skipped',
})

test.each(['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGKILL'])(
  'after %s, a run repeats only its setup and the interrupted stages, and counts the tests of all',
  async (signal) => {
    for (const name of ['beside', 'last']) write(`${name}.hangs`)
    const interrupted = start()
    await until(() => ran().length === ALL.length, WAIT_MS)
    interrupted.signal(signal)
    expect((await interrupted.ended).status).not.toBe(0)
    for (const name of ['beside', 'last']) rmSync(pathOf(`${name}.hangs`))
    expect(await run()).toMatchObject(passed(['beside', 'build', 'last']))
    expect(await run()).toMatchObject(passed(['build']))
  },
)

test('a background stage is recorded when it passes, before the run waits for it', async () => {
  write('last.hangs')
  const interrupted = start()
  const marker = pathOf(`.sluice/passed/${git('rev-parse', 'HEAD').trim()}/beside.passed`)
  await until(() => existsSync(marker) && ran().includes('last'), WAIT_MS)
  interrupted.signal('SIGKILL')
  await interrupted.ended
  rmSync(pathOf('last.hangs'))
  expect(await run()).toMatchObject(passed(['build', 'last']))
})

test.each(['first', 'beside'])('the failed stage %s runs again', async (name) => {
  write(`${name}.fails`)
  expect(await run()).toMatchObject({ status: 1, ran: ALL })
  rmSync(pathOf(`${name}.fails`))
  expect(await run()).toMatchObject(passed([name, 'build'].sort()))
})

test('another commit runs every stage', async () => {
  await run()
  git('commit', '--quiet', '--allow-empty', '-m', 'Second')
  expect(await run()).toMatchObject(passed(ALL))
})

test.each(['source.txt', 'untracked.txt'])(
  'with uncommitted changes in %s, a run neither records nor skips stages',
  async (file) => {
    write(file, 'changed')
    expect((await run()).output).toContain('records and skips no further stage')
    git('stash', '--quiet', '--include-untracked')
    expect(await run()).toMatchObject(passed(ALL))
    write(file, 'changed')
    expect(await run()).toMatchObject(passed(ALL))
  },
)

test('a change during a run ends its recording, even if it is undone', async () => {
  const change = `stage early sh fake.sh early
    setup stage change sh -c 'echo changed >source.txt'
    git checkout --quiet source.txt`
  await run({ stages: change + STAGES })
  expect(await run({ stages: `stage early sh fake.sh early${STAGES}` })).toMatchObject(passed(ALL))
})

test('a run that is not resumable, such as the gate, neither records nor skips stages', async () => {
  await run({ isResumable: false })
  expect(await run()).toMatchObject(passed(ALL))
  expect(await run({ isResumable: false })).toMatchObject(passed(ALL))
})

test('the counts fail if a test stage has left no results', async () => {
  const { status, output } = await run({ stages: `${STAGES}\ntest_stage stage silent true` })
  expect([status, output]).toEqual([1, expect.stringContaining('FAIL silent: Jest wrote no results')])
})

test("a stage's CPU time includes its children, but not a stage beside it", async () => {
  const burn = `sh -c 'node -e "while (process.cpuUsage().user < 1.1e6);"; touch burnt.log'`
  const { output } = await run({
    stages: `background_stage busy ${burn}\nstage waiting sh -c 'until [ -e burnt.log ]; do sleep 0.2; done; sleep 0.2'`,
  })
  expect(output).toMatch(/ [1-9]\d* {2}busy \(in the background\)\n/)
  expect(output).toMatch(/ 0 {2}waiting\n/)
})

describe('.ci/run', () => {
  /** Returns the commands that a run has started. */
  function commandsOf(...args: string[]): string[] {
    write('ran.log')
    const env = { ...process.env, PATH: `${pathOf('bin')}:${process.env['PATH']}` }
    execFileSync(pathOf('.ci/run'), args, { env })
    return ran()
  }

  beforeEach(() => {
    cpSync(path.join(ROOT, '.ci'), pathOf('.ci'), { recursive: true })
    write('.ci/programs.sh', 'cache=.sluice python_programs=bin\ncommand_not_found_handle() { :; }')
    mkdirSync(pathOf('bin'))
    // `node -p` prints the highest feature level.
    const program = '#!/bin/sh\nif [ "$1" = -p ]; then echo 12; else echo "${0##*/} $*" >>ran.log; fi'
    for (const name of ['mypy', 'node', 'npm', 'ruff'])
      writeFileSync(pathOf(`bin/${name}`), program, { mode: 0o755 })
    git('add', '.')
    git('commit', '--quiet', '-m', 'Add the checks')
  })

  test('only the release check skips stages, and it still builds and counts all tests', () => {
    const gate = commandsOf()
    const release = commandsOf('release')
    expect(release).toContain('npm run --silent lint')
    expect(commandsOf('release')).toEqual(
      release.filter((command) => /silent build$|scripts\/test-/.test(command)),
    )
    expect(commandsOf()).toEqual(gate)
  })

  test("the release check's shards have exactly the seeds of the gate and the rest", () => {
    const seedsOf = (commands: readonly string[]) =>
      commands
        .flatMap((command) => {
          const [, program, first, count] = /(.*) --seed (\d+) --(?:seeds|runs) (\d+)/.exec(command) ?? []
          return Array.from({ length: Number(count ?? 0) }, (_, i) => `${program} ${Number(first) + i}`)
        })
        .sort()
    const seeds = seedsOf(commandsOf('release'))
    expect(seeds.length).toBeGreaterThan(700)
    expect(seeds).toEqual(seedsOf([...commandsOf(), ...commandsOf('rest')]))
  })
})
