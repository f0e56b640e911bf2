import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

const run = (program: string, ...args: string[]) => spawnSync(program, args, { cwd: ROOT, encoding: 'utf8' })
const runStages = (script: string) =>
  run('bash', '-euc', `source .ci/stages.sh\n${script}`, '.ci/run', 'kafka')
const failuresOf = (output: string) => output.split('== failed stages\n')[1]?.trimEnd().split('\n')

test('a run continues after failed stages, and ends with the commands that repeat them', () => {
  const { status, stdout } = runStages(`
    install() { echo no space; return 4; }
    idle_stage first sh -c 'exit 2'
    background_stage second install
    stage third sh -c 'exit 3'
    stage fourth echo reached
    finish echo counts`)
  expect(stdout).toContain('== fourth\nreached\n')
  expect(failuresOf(stdout)).toEqual([
    'FAIL third: exit code 3',
    String.raw`  repeat with: sh -c exit\ 3`,
    'FAIL first (in the background): exit code 2',
    String.raw`  repeat with: sh -c exit\ 2`,
    'FAIL second (in the background): exit code 4',
    '  repeat with: .ci/run kafka',
    '  | no space',
    'counts',
  ])
  expect(status).toBe(1)
})

test('a run ends when a required stage fails', () => {
  const { status, stdout } = runStages('required_stage build false; stage later echo reached; finish')
  expect(stdout).not.toContain('reached')
  expect([status, failuresOf(stdout)]).toEqual([1, ['FAIL build: exit code 1', '  repeat with: false']])
})

test.each([
  ['true', 0],
  ['false', 1],
])('a run whose stages pass and whose counts are `%s` exits with %i', (counts, status) => {
  expect(runStages(`idle_stage one true; required_stage two true; finish ${counts}`).status).toBe(status)
})

test('an unknown area is rejected, with a list of exactly the areas that have tests', () => {
  const script =
    "import('./scripts/test-areas.js').then(({ AREAS }) => console.log(...Object.keys(AREAS).sort()))"
  const { status, stderr } = run('.ci/run', 'kafak')
  expect(stderr).toContain(`these areas: ${run(process.execPath, '-e', script).stdout}`)
  expect(status).toBe(2)
})

test.each(['quick', 'e2e/test/ci/run.test.ts'])('`rest %s` is rejected', (argument) => {
  expect(run('.ci/run', 'rest', argument)).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('"rest" accepts only areas'),
  })
})
