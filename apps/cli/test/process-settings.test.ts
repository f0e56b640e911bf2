import { spawnSync } from 'node:child_process'
import { expect, test } from '@jest/globals'
import { nodeArguments } from '../src/supervisor/process-settings.js'

test.each(['broker', 'write-manager'])('this Node starts with the arguments of a %s', (kind) => {
  const started = spawnSync(process.execPath, [...nodeArguments(kind), '--eval', ''], { encoding: 'utf8' })
  expect(started).toMatchObject({ status: 0, stderr: '' })
})
