import { expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

type Overview = ResponseOf<'getOverview'>

const RESTARTS = 10
const POLL_MS = 40

const startCluster = useClusterPerTest()

const overview = async (): Promise<Overview> => (await sluice.request('GET', '/overview')) as Overview
const findingsOf = ({ problems }: Overview): string[] =>
  problems.map(({ severity, kind }) => `${severity} ${kind}`)
const setMaintenance = (id: number, enabled: boolean): Promise<unknown> =>
  cluster.api.must('POST', `/broker/${id}/maintenance`, { enabled })

/** Does what `sluice broker maintenance --wait` does. */
async function moveLeaderships(id: number, enabled: boolean): Promise<void> {
  await setMaintenance(id, enabled)
  await eventually(async () => {
    const { brokers } = (await sluice.request('GET', '/brokers')) as ResponseOf<'listBrokers'>
    const { leads, preferred, leads_metadata: leadsMetadata } = brokers.find((one) => one.broker_id === id)!
    expect(leads).toBe(enabled ? 0 : preferred)
    expect(enabled && leadsMetadata).toBe(false)
    expect(brokers.reduce((sum, one) => sum + one.preferred - (one.leads ?? 0), 0)).toBe(0)
  }, 60_000)
}

test('ten rolling restarts under load show no error and no unknown verdict', async () => {
  await startCluster()
  const { api, simulated } = cluster
  await sluice.createTopic('jobs', { partitions: 9 })
  const load = await BackgroundLoad.start(api, 'jobs', { lanes: 2, paceMs: 100 })
  onCleanup(() => load.stop())
  const seen = new Set<string>()
  const done = new AbortController()
  onCleanup(() => done.abort())
  const polling = (async () => {
    while (!done.signal.aborted) {
      const health = await overview()
      for (const finding of [...findingsOf(health), ...health.unchecked]) seen.add(finding)
      await delay(POLL_MS)
    }
  })()

  for (let restart = 0; restart < RESTARTS; restart++) {
    const broker = simulated.brokers[restart % simulated.brokers.length]!
    await moveLeaderships(broker.id, true)
    await broker.stop()
    await delay(restart % 2 === 0 ? 500 : 2500)
    broker.start()
    await simulated.untilReady([broker])
    await moveLeaderships(broker.id, false)
  }
  done.abort()
  await polling

  expect([...seen].sort()).toEqual(['warning broker_down', 'warning under_replicated'])
  expect((await checkLoad(load)).faults).toEqual([])
})

test('a broker that stays down in maintenance is a warning until it is dead', async () => {
  await startCluster({ env: { SLUICE_DEAD_AFTER_MS: '20000' } })
  await sluice.createTopic('jobs', { partitions: 3 })
  await moveLeaderships(2, true)
  await cluster.simulated.brokers[1]!.stop()
  expect(findingsOf(await overview())).toEqual(['warning broker_down', 'warning under_replicated'])
  await delay(30_000)
  expect(findingsOf(await overview())).toContain('error broker_down')
})

test('the first request after a second broker has failed during maintenance reports the outage', async () => {
  await startCluster()
  const { brokers } = cluster.simulated
  await sluice.createTopic('jobs', { partitions: 3 })
  await moveLeaderships(2, true)
  await brokers[1]!.stop()
  brokers[2]!.kill()
  const startedMs = currentWorld().virtualMs
  expect(findingsOf(await overview())).toEqual(['error broker_down', 'error broker_down', 'error no_leader'])
  expect(currentWorld().virtualMs - startedMs).toBeLessThan(5000)
})
