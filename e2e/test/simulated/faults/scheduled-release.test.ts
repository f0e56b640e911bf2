import { expect, test } from '@jest/globals'
import { killDuringRelease } from '../../../src/drills/kill-during-release.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { cluster, useCluster } from '../fixture.js'

useCluster({ env: FAULT_SETTINGS })

test('killing the leaders of the schedule log and of the topic during a release loses and duplicates nothing', async () => {
  // With fast disks, the release would end before the last kill.
  for (const { disk } of cluster.simulated.brokers) disk.latencyMs = 50
  const { waitingAtKills, ...counts } = await killDuringRelease(cluster, { count: 20_000, kills: 3 })
  expect(counts).toEqual({ missing: 0, duplicated: 0, early: 0, reordered: 0 })
  expect(waitingAtKills).not.toContain(0)
})
