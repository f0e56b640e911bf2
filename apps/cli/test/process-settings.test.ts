import { spawnSync } from 'node:child_process'
import { expect, jest, test } from '@jest/globals'
import { nodeArguments } from '../src/supervisor/process-settings.js'

test.each(['broker', 'write-manager'])('this Node starts with the arguments of a %s', (kind) => {
  const flags = nodeArguments(kind, {}, jest.fn())
  expect(flags).not.toEqual([])
  const started = spawnSync(process.execPath, [...flags, '--eval', ''], { encoding: 'utf8' })
  expect(started).toMatchObject({ status: 0, stderr: '' })
})

test('SLUICE_TUNE_V8=false leaves out the arguments', () => {
  expect(nodeArguments('broker', { SLUICE_TUNE_V8: 'false' }, jest.fn())).toEqual([])
})

test('the arguments are left out with a warning if Node does not start with them', () => {
  const warn = jest.fn()
  expect(nodeArguments('broker', { NODE_OPTIONS: '--no-such-flag' }, warn)).toEqual([])
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('--heap-growing-percent'))
})
