import { spawnSync } from 'node:child_process'
import { expect, jest, test } from '@jest/globals'
import { changeV8Flags, v8Flags } from '../src/v8-settings.js'

test('Node accepts its flags', () => {
  const flags = v8Flags(process.versions.node, [])
  const started = spawnSync(process.execPath, [...flags, '--eval', ''], { encoding: 'utf8' })
  expect(started).toMatchObject({ status: 0, stderr: '' })
})

test('an unknown Node version keeps its defaults', () => {
  expect(v8Flags('200.0.0', [])).toEqual([])
})

test('a flag on the command line takes precedence', () => {
  const flag = '--invocation-count-for-maglev=100'
  expect(v8Flags('26.15.1', ['--max-semi-space-size=8'])).toContain(flag)
  expect(v8Flags('26.15.1', ['--invocation_count_for_maglev=1000'])).not.toContain(flag)
})

test('a failure to set a flag is logged, and not thrown', () => {
  const warn = jest.fn()
  const err = new Error('not implemented')
  changeV8Flags({ env: {}, logger: { warn } }, () => {
    throw err
  })
  expect(warn).toHaveBeenCalledWith({ err }, expect.stringContaining('SLUICE_TUNE_V8'))
})

test('SLUICE_TUNE_V8=false sets no flag', () => {
  const change = jest.fn()
  changeV8Flags({ env: { SLUICE_TUNE_V8: 'false' }, logger: { warn: jest.fn() } }, change)
  expect(change).not.toHaveBeenCalled()
})
