import { expect, test } from '@jest/globals'
import { playRetry, PUBLISHED, RETRY_PLANS } from '../../../src/drills/scenarios/consume-retries.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, useClusterPerTest } from '../fixture.js'

const startCluster = useClusterPerTest({ env: { SLUICE_LOAD_BALANCER_COUNT: '2' } })

test.each(RETRY_PLANS)(
  'every message arrives once if a request over $transport is cut off $cut and retried at an earlier clock (requeue: $requeue, election: $election)',
  async (plan) => {
    await startCluster()
    expect(await playRetry(currentWorld(), cluster.simulated, plan)).toEqual(PUBLISHED)
  },
)
