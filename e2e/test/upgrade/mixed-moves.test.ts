import { afterEach, expect, test } from '@jest/globals'
import type { ResponseOf } from '@sluice/contracts'
import { Closers } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { checkLoad } from '../../src/checks/load.js'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { BackgroundLoad } from '../../src/workload/background-load.js'
import { POSTGRES_URL } from './mixed-checks.js'

const PARTITIONS = 64
const WAIT_MS = 120_000
const IDS = [1, 2, 3]

const closers = new Closers()

afterEach(() => closers.closeAll())

async function metadataLeaderOf(cluster: MixedCluster): Promise<number> {
  let leader: number | undefined
  await until(async () => {
    const statuses = await Promise.all(IDS.map((id) => cluster.statusOf(id)))
    leader = IDS.find((_, i) => (statuses[i]!['metadata'] as { role: string }).role === 'leader')
    return leader !== undefined
  }, WAIT_MS)
  return leader!
}

test('brokers of 0.8.0 carry out many moves at once, and finish the plan of a newer leader that crashes', async () => {
  const [previous, current] = [releasedBuild('0.8.0'), currentBuild()]
  const cluster = await MixedCluster.start(previous, POSTGRES_URL, 1)
  closers.add('cluster', () => cluster.destroy())
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: 'orders', partitions: PARTITIONS, replication_factor: 2 })
  await cluster.replace(cluster.broker(1), current)
  for (let leader = await metadataLeaderOf(cluster); leader !== 1; leader = await metadataLeaderOf(cluster))
    await cluster.replace(cluster.broker(leader), previous)
  const load = await BackgroundLoad.start(api, 'orders', { lanes: 2, paceMs: 50 })
  closers.add('load', async () => {
    await load.stop()
  })

  const plan = async (): Promise<Partial<ResponseOf<'getRebalance'>>> =>
    (await api.raw('GET', '/rebalance', undefined)).body
  await api.must('PATCH', '/topics/orders', { replication_factor: 3 })
  await until(async () => ((await plan()).moves_by_state?.['moving'] ?? 0) > 4, WAIT_MS)
  await cluster.broker(1).stop('SIGKILL')
  await cluster.broker(1).start(previous)
  await until(async () => (await plan()).state === 'done', WAIT_MS)

  expect((await plan()).moves_by_state).toMatchObject({ done: PARTITIONS })
  expect((await checkLoad(load)).faults).toEqual([])
})
