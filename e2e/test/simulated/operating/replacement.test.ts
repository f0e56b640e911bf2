import { expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { sluice } from '../command.js'
import { cluster, onCleanup, useClusterPerTest } from '../fixture.js'

const PARTITIONS = 64
const LIMIT_MS = 400_000

const startCluster = useClusterPerTest({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })

/** Loses broker 1 under load, after the logs were truncated, so that a new replica needs a snapshot. */
async function loseFirstBroker(): Promise<BackgroundLoad> {
  await startCluster()
  await cluster.api.must('POST', '/topics', { topic_name: 'orders', partitions: PARTITIONS })
  const load = await BackgroundLoad.start(cluster.api, 'orders', { lanes: 4, paceMs: 100 })
  onCleanup(() => load.stop())
  await delay(7000)
  cluster.simulated.brokers[0]!.kill()
  await delay(3000)
  return load
}

async function replace(): Promise<SimulatedBroker> {
  const extra = await cluster.startExtraBroker()
  await cluster.api.must('POST', '/broker', { port: extra.port })
  await cluster.api.must('DELETE', '/broker/1', { force: true })
  return extra
}

async function untilMoving(countMin: number): Promise<void> {
  const moving = async (): Promise<number> => {
    const plan = (await cluster.api.raw('GET', '/rebalance', undefined)).body as Partial<
      ResponseOf<'getRebalance'>
    >
    return plan.moves_by_state?.['moving'] ?? 0
  }
  await until(async () => (await moving()) >= countMin, LIMIT_MS)
}

async function metadataOf({ url }: SimulatedBroker): Promise<{ applied: number; role: string }> {
  const status = (await (await fetch(`${url}/status`)).json()) as {
    metadata: { applied: number; role: string }
  }
  return status.metadata
}

async function untilReplaced(): Promise<void> {
  const replicas = async (): Promise<string> => {
    await delay(500)
    const response = await cluster.api.raw('GET', '/brokers', undefined)
    const { brokers = [] } = response.body as Partial<ResponseOf<'listBrokers'>>
    return brokers.map((broker) => `${broker.broker_id}: ${broker.replicas}`).join()
  }
  const wanted = [2, 3, 4].map((id) => `${id}: ${PARTITIONS}`).join()
  await until(async () => (await replicas()) === wanted, LIMIT_MS)
}

test('a replacement needs fewer metadata entries than it has moves, and loses nothing', async () => {
  const load = await loseFirstBroker()
  const survivor = cluster.simulated.brokers[1]!
  await replace()
  const before = await metadataOf(survivor)
  await untilMoving(20)
  await untilReplaced()
  expect((await metadataOf(survivor)).applied - before.applied).toBeLessThan(PARTITIONS)
  expect((await checkLoad(load)).faults).toEqual([])
})

test.each(['before', 'after'])(
  'a partition whose only replica is lost %s the removal starts delays no other, and is named',
  async (when) => {
    await startCluster()
    const { api } = cluster
    await api.must('POST', '/topics', { topic_name: 'orders', partitions: 6 })
    await api.must('POST', '/topics', { topic_name: 'solo', partitions: 3, replication_factor: 1 })
    await delay(3000)
    cluster.simulated.brokers[2]!.kill()
    // The cluster notices the loss only after a moment.
    if (when === 'before') await delay(5000)
    else await api.must('DELETE', '/broker/3', { force: true })
    const removal = sluice(['broker', 'remove', '3', '--force'], cluster)
    await delay(15_000)
    await api.must('POST', '/broker', { port: (await cluster.startExtraBroker()).port })
    await delay(20_000)
    const placements = async (topic: string): Promise<string[]> => {
      const { partitions } = await api.must('GET', `/topics/${topic}/partitions`)
      return (partitions as { replicas: number[] }[]).map(({ replicas }) => replicas.toSorted().join())
    }
    expect(await placements('orders')).toEqual(Array(6).fill('1,2,4'))
    expect(await placements('solo')).toContain('3')
    expect((await sluice(['health'], cluster)).output).toContain('It is being removed.')
    await api.must('DELETE', '/topics/solo')
    const { output } = await removal
    expect(output).toMatch(
      /waits for 1 partition without a quorum: solo\S+\. To keep the messages, restart broker 3/,
    )
    expect(output).toContain('Broker 3 is removed.')
    expect(output).not.toMatch(/about 0 s|did not succeed/)
  },
)

test.each(['the metadata leader', 'the new broker', 'every broker'])(
  'nothing is lost if the power of %s fails amid many moves',
  async (victim) => {
    const load = await loseFirstBroker()
    const extra = await replace()
    await untilMoving(20)
    const live = cluster.simulated.brokers.slice(1)
    const roles = await Promise.all(live.map(async (broker) => (await metadataOf(broker)).role))
    const victims = live.filter(
      (broker, i) =>
        victim === 'every broker' || (victim === 'the new broker' ? broker === extra : roles[i] === 'leader'),
    )
    expect(victims).not.toEqual([])
    for (const broker of victims) {
      cluster.kill(broker)
      broker.disk.losePower()
      broker.database.crash()
    }
    await untilReplaced()
    expect((await checkLoad(load)).faults).toEqual([])
    await delay(5000)
    const [first, ...others] = [2, 3, 4].map((id) => cluster.storedMessages(id, 'orders'))
    expect(first!.size).toBe(PARTITIONS)
    expect(others).toEqual([first, first])
  },
)
