import { expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import type { SimulatedService } from '../../../src/simulation/simulated-service.js'
import { cluster, useCluster } from '../fixture.js'

useCluster({ env: { SLUICE_WRITE_MANAGER_COUNT: '2' } })

test('a secret is introduced and rotated with rolling restarts, and no publish fails', async () => {
  const restart = async (service: SimulatedService, secrets: string): Promise<void> => {
    await service.stop()
    service.env['SLUICE_CLUSTER_SECRET'] = secrets
    service.start()
    await cluster.simulated.untilReady([service])
  }
  const { api } = cluster
  const { brokers, writeManagers, readManagers, loadBalancers } = cluster.simulated
  const [first, second] = ['the-first-secret-of-all', 'the-second-secret-of-all']
  const groups = [
    ...brokers.map((broker) => [broker]),
    [writeManagers[0]!, readManagers[0]!],
    [writeManagers[1]!, readManagers[1]!],
  ]
  for (const [round, secrets] of [`${first},none`, `${second},${first}`, second].entries()) {
    const topic_name = `round-${round}`
    await api.must('POST', '/topics', { topic_name, partitions: 3 })
    const load = await BackgroundLoad.start(api, topic_name, { paceMs: 50 })
    try {
      for (const group of groups) {
        await Promise.all(group.map((service) => restart(service, secrets)))
        const before = load.count
        await until(
          () => load.count > before,
          60_000,
          () => `nothing is acknowledged after ${group[0]!.name} got the secrets ${secrets}`,
        )
      }
    } finally {
      await load.stop()
    }
    const failed = load.sent.length - load.count
    expect({ secrets, failed }).toEqual({ secrets, failed: 0 })
    // There is one load balancer, so no request could succeed during its restart.
    await restart(loadBalancers[0]!, secrets)
    expect(await checkLoad(load)).toMatchObject({ faults: [], storedCount: load.count })
  }
  expect(await (await fetch(`${brokers[0]!.url}/status`)).text()).toContain('CLUSTER_SECRET_REQUIRED')
})
