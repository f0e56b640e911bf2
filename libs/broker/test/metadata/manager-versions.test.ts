import { expect, test } from '@jest/globals'
import { outdatedManager } from '../../src/metadata/manager-versions.js'

const manager = { clusterId: 'c', nodeId: 'write-1', role: 'manager', remoteAddress: '127.0.0.1' }

test.each([
  ['', 3, '0.10.0'],
  ['0.9.0', 10, '0.10.0'],
  ['0.9.0', 12, '0.11.0'],
  ['0.10.0', 12, '0.11.0'],
])('a manager of version "%s" is rejected at level %i, and needs %s', (build, level, needed) => {
  expect(outdatedManager({ ...manager, build }, level)).toContain(`upgrade it to version ${needed} or later`)
})

test('a manager of the previous release is admitted at its level', () => {
  expect(outdatedManager({ ...manager, build: '0.10.0' }, 11)).toBeUndefined()
})
