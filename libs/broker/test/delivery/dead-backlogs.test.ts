import { expect, test } from '@jest/globals'
import { MetadataState } from '@sluice/metadata'
import { DeadBacklogs } from '../../src/delivery/dead-backlogs.js'

test.each([
  [1, 10],
  [50, 20],
])('%i read managers cause %i scans of the replicas in ten seconds', (managerCount, expected) => {
  let nowMs = 0
  let scanCount = 0
  const all = (): never[] => {
    scanCount++
    return []
  }
  const backlogs = new DeadBacklogs({
    replicas: { all },
    metadata: { state: new MetadataState() },
    clock: { monotonic: () => nowMs },
  })
  for (; nowMs < 10_000; nowMs += 1000 / managerCount) backlogs.find()
  expect(scanCount).toBe(expected)
})
