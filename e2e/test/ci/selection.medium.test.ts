import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from '@jest/globals'
import { ROOT } from '../packaging/documented-code.js'

function linesOf(program: string, args: readonly string[], more: NodeJS.ProcessEnv = {}): string[] {
  const env = { ...process.env, SLUICE_TEST_AREAS: undefined, ...more }
  return execFileSync(program, args, { cwd: ROOT, env, encoding: 'utf8', stdio: 'pipe' })
    .trimEnd()
    .split('\n')
}

function filesOf(scope: string, ...flags: readonly string[]): string[] {
  const args = ['node_modules/jest/bin/jest.js', '--listTests', '--json', '--no-watchman', ...flags]
  const json = linesOf(process.execPath, args, { SLUICE_TEST_SCOPE: scope }).at(-1)!
  return (JSON.parse(json) as string[]).map((file) => path.relative(ROOT, file))
}

test('every test file runs either in the gate or in the rest', () => {
  const patterns = ['*.test.ts', '*.test.tsx', '*.test.js', '*.browser.ts']
  const files = linesOf('git', ['ls-files', '--cached', '--others', '--exclude-standard', ...patterns])
  const selected = [...filesOf('gate'), ...filesOf('rest', '--selectProjects', 'slow', 'browser')]
  expect(selected.sort()).toEqual(files.filter((file) => existsSync(path.join(ROOT, file))).sort())
})

test('the shards of the release check have each slow file once, including every entry of the gate', () => {
  const script =
    "import('./scripts/test-areas.js').then(({ GATE }) => GATE.forEach((file) => console.log(file)))"
  const filesIn = (shard: string) => filesOf('release', `--shard=${shard}`, '--selectProjects', 'slow')
  const slow = [...filesIn('1/2'), ...filesIn('2/2')]
  expect(slow.sort()).toEqual(filesIn('1/1').sort())
  // Otherwise a renamed file would leave the gate unnoticed.
  expect(linesOf(process.execPath, ['-e', script]).filter((file) => !slow.includes(file))).toEqual([])
})
