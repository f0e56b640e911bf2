import { expect, test } from '@jest/globals'
import type { RecoveryView } from '@sluice/contracts'
import { BUILD_VERSION } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { fetchWithProof } from '@sluice/service'
import { machineCredentials } from '../../../../apps/cli/src/machine/machine-credentials.js'
import { checkLoad } from '../../../src/checks/load.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { cluster, onCleanup, useClusterPerTest } from '../fixture.js'
import { brokerRows, LIMIT_MS, startJoin, untilActive } from './growing-cluster.js'

const PARTITIONS = 6
const RESUME_MS = 10_000

let load: BackgroundLoad

const startEmpty = useClusterPerTest({ env: FAULT_SETTINGS })

async function startCluster(brokers: number): Promise<void> {
  await startEmpty({ brokers })
  await cluster.api.must('POST', '/topics', { topic_name: 'kept', partitions: PARTITIONS })
  load = await BackgroundLoad.start(cluster.api, 'kept', { lanes: 2, paceMs: 250 })
  onCleanup(() => load.stop())
  await load.addConsumer()
}

/** The Raft groups of a broker, beginning with the metadata. */
async function raftGroups(broker = cluster.simulated.brokers[0]!): Promise<RecoveryView['groups']> {
  const response = await fetch(`${broker.url}/recovery`)
  return ((await response.json()) as RecoveryView).groups
}

const untilVoting = ({ id }: SimulatedBroker, groupCount: number): Promise<void> =>
  until(
    async () => (await raftGroups()).filter(({ voters }) => voters.includes(id)).length >= groupCount,
    LIMIT_MS,
    () => `broker ${id} does not vote in ${groupCount} Raft groups`,
  )

/** Creates a topic, and publishes to each partition of the old topic and of the new one. */
async function expectService(newTopic: string): Promise<void> {
  const { api } = cluster
  const startedAt = performance.now()
  await eventually(async () => {
    await api.post('/topics', { topic_name: newTopic, partitions: 1 })
    const message = {
      producer_id: await api.registerProducer(newTopic),
      topic_name: newTopic,
      message: 'new',
    }
    await api.must('POST', '/producer/produce', message)
  }, LIMIT_MS)
  const served = new Set<string>()
  while (served.size < PARTITIONS) served.add((await load.publish({ knownBy: 'idempotency-key' })).partition)
  expect(performance.now() - startedAt).toBeLessThan(RESUME_MS)
}

async function expectReplicas(ids: readonly number[]): Promise<void> {
  await untilActive(cluster, ids)
  await eventually(async () => {
    for (const { voters } of await raftGroups()) expect(voters.toSorted()).toEqual(ids)
  }, LIMIT_MS)
}

test.each([
  ['before it votes', 0],
  ['when it votes in the first Raft group', 1],
  ['when it votes in every Raft group', PARTITIONS + 1],
])(
  'a second broker that disappears %s leaves the first one serving, and can be removed',
  async (_, count) => {
    await startCluster(1)
    const second = await startJoin(cluster)
    await untilVoting(second, count)
    second.kill()
    await expectService('during')
    const remedy = { kind: 'broker_down', detail: expect.stringContaining('sluice broker remove 2') }
    await eventually(
      async () =>
        expect((await cluster.api.must('GET', '/overview'))['problems']).toContainEqual(
          expect.objectContaining(remedy),
        ),
      LIMIT_MS,
    )
    await eventually(
      async () => expect((await brokerRows(cluster))[1]).toMatchObject({ replicas: 0 }),
      LIMIT_MS,
    )
    await cluster.api.must('DELETE', '/broker/remove', { broker_id: 2 })
    await expectReplicas([1])
    expect((await checkLoad(load)).faults).toEqual([])
  },
)

test('a second broker that is cut off while it leads completes its join after it returns', async () => {
  await startCluster(1)
  const second = await startJoin(cluster)
  await until(
    async () => (await raftGroups()).some(({ leader }) => leader === 2),
    LIMIT_MS,
    () => 'broker 2 leads nothing',
  )
  const { network } = currentWorld()
  const heals = [
    network.impair('broker-1', second.name, { isCut: true }),
    network.impair(second.name, 'broker-1', { isCut: true }),
  ]
  await expectService('during')
  for (const heal of heals) heal()
  await expectReplicas([1, 2])
  await load.progress(10)
  expect((await checkLoad(load)).faults).toEqual([])
})

test('a second broker that leads the metadata completes its own join', async () => {
  await startCluster(1)
  const second = await startJoin(cluster)
  await untilVoting(second, PARTITIONS + 1)
  const first = cluster.simulated.brokers[0]!
  await first.stop()
  first.start()
  await untilActive(cluster, [1, 2])
  expect((await raftGroups())[0]).toMatchObject({ leader: 2 })
})

test('other brokers join although an abandoned one was never removed, and then tolerate the loss of the first', async () => {
  await startCluster(1)
  const second = await startJoin(cluster)
  await untilVoting(second, 3)
  second.kill()
  await expectService('during')
  await startJoin(cluster)
  const fourth = await startJoin(cluster)
  // A joint configuration still needs the first broker.
  await eventually(async () => {
    const groups = await raftGroups(fourth)
    expect(groups).toHaveLength((await raftGroups()).length)
    for (const { voters, voters_outgoing: outgoing } of groups)
      expect([voters.toSorted(), outgoing]).toEqual([[1, 3, 4], []])
  }, LIMIT_MS)
  cluster.simulated.brokers[0]!.kill()
  await load.progress(20)
  expect((await checkLoad(load)).faults).toEqual([])
})

test("a second broker gets a partition's only replica no sooner than its join is complete", async () => {
  await startCluster(1)
  await cluster.api.must('POST', '/topics', { topic_name: 'sole', partitions: 8, replication_factor: 1 })
  await startJoin(cluster)
  const hasMoved = async (): Promise<boolean> =>
    [...(await cluster.replicas()).values()].some((ids) => !ids.includes(1))
  await until(hasMoved, LIMIT_MS, () => 'no replica has moved')
  expect((await brokerRows(cluster))[1]).toMatchObject({ state: 'active' })
})

test('a topic with one replica that is created during a join survives the joining broker', async () => {
  await startCluster(1)
  const second = await startJoin(cluster)
  await untilVoting(second, 1)
  await cluster.api.must('POST', '/topics', { topic_name: 'sole', partitions: 4, replication_factor: 1 })
  expect((await brokerRows(cluster))[1]).toMatchObject({ state: 'joining' })
  second.kill()
  await expectService('during')
  await eventually(
    async () => expect((await brokerRows(cluster))[1]).toMatchObject({ replicas: 0 }),
    LIMIT_MS,
  )
})

test.each([2, 3])('a broker that disappears while it joins %i others is removed at once', async (count) => {
  await startCluster(count)
  const last = await startJoin(cluster)
  await until(
    async () => (await raftGroups()).slice(1).some(({ learners }) => learners.includes(last.id)),
    LIMIT_MS,
    () => 'no replica is being copied',
  )
  last.kill()
  await expectService('during')
  const startedAt = performance.now()
  await cluster.api.must('DELETE', '/broker/remove', { broker_id: last.id, force: true })
  await expectReplicas([1, 2, 3].slice(0, count))
  expect(performance.now() - startedAt).toBeLessThan(30_000)
  expect((await checkLoad(load)).faults).toEqual([])
})

test("a broker tells a machine that checks its join the broker's version and the cluster's feature level", async () => {
  const token = { clusterId: '', clusterSecret: 's'.repeat(40), adminKey: 'k'.repeat(40) }
  await startEmpty({
    brokers: 1,
    featureLevel: RUNNING_LEVELS.min,
    env: { SLUICE_CLUSTER_SECRET: token.clusterSecret },
  })
  const { url } = cluster.simulated.brokers[0]!
  const response = await fetchWithProof(`${url}/peers`, {}, machineCredentials(token, '127.0.0.1', {}))
  expect(await response.json()).toMatchObject({
    version: BUILD_VERSION,
    feature_level: RUNNING_LEVELS.min,
  })
})
