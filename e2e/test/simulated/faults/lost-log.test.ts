import { rm } from 'node:fs/promises'
import { test } from '@jest/globals'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { cluster, useCluster } from '../fixture.js'
import { changeLog, expectRecovery } from './lost-log.js'

useCluster({ env: FAULT_SETTINGS })

test('a broker whose log lost its end recovers from the others, and votes again', async () => {
  await expectRecovery(cluster, 'truncated', (directory) =>
    changeLog(directory, (bytes, end) => bytes.subarray(0, end - 1500)),
  )
})

test('a broker whose log is gone recovers from the others, and votes again', async () => {
  await expectRecovery(cluster, 'gone', (directory) => rm(directory, { recursive: true }))
})

test('a broker whose log has a flipped bit recovers from the others, and votes again', async () => {
  await expectRecovery(cluster, 'flipped', (directory) =>
    changeLog(directory, (bytes, end) => {
      bytes[end >> 1]! ^= 4
      return bytes
    }),
  )
})
