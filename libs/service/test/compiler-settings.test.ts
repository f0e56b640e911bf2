import { spawnSync } from 'node:child_process'
import { expect, test } from '@jest/globals'
import { compilerFlags } from '../src/compiler-settings.js'

test('this Node accepts its compiler flags', () => {
  const flags = compilerFlags(process.versions.node, [])
  const started = spawnSync(process.execPath, [...flags, '--eval', ''], { encoding: 'utf8' })
  expect(started).toMatchObject({ status: 0, stderr: '' })
})

test('an unknown Node version keeps its defaults', () => {
  expect(compilerFlags('200.0.0', [])).toEqual([])
})

test('a flag on the command line takes precedence', () => {
  expect(compilerFlags('20.19.0', ['--max-semi-space-size=8'])).toEqual(['--interrupt-budget=8000'])
  expect(compilerFlags('20.19.0', ['--interrupt_budget=1000'])).toEqual([])
})
