import { execFileSync, spawnSync } from 'node:child_process'
import { expect, jest, test } from '@jest/globals'
import { changeV8Flags, v8Flags } from '../src/v8-settings.js'

const NODES = [...new Set([process.execPath, process.env['SLUICE_TEST_OTHER_NODE'] ?? process.execPath])]

test.each(NODES)('%s accepts its flags', (node) => {
  const flags = v8Flags(execFileSync(node, ['--print', 'process.versions.node'], { encoding: 'utf8' }), [])
  const started = spawnSync(node, [...flags, '--eval', ''], { encoding: 'utf8' })
  expect(started).toMatchObject({ status: 0, stderr: '' })
})

test('an unknown Node version keeps its defaults', () => {
  expect(v8Flags('200.0.0', [])).toEqual([])
})

test('a flag on the command line takes precedence', () => {
  const flag = '--invocation-count-for-maglev=100'
  expect(v8Flags('24.16.0', ['--max-semi-space-size=8'])).toContain(flag)
  expect(v8Flags('24.16.0', ['--invocation_count_for_maglev=1000'])).not.toContain(flag)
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
