import type { ClusterClient } from '@sluice/broker-client'
import type { PartitionInfo } from '@sluice/metadata'
import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import { checkLoad } from '../../../src/checks/load.js'
import { BackgroundLoad } from '../../../src/workload/background-load.js'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { connectToBrokers, moveReplicas } from '../../operating/replica-mover.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, onCleanup, useCluster } from '../fixture.js'

const BROKERS = [1, 2, 3, 4, 5]
const MOVE_LIMIT_MS = 40_000

let client: ClusterClient
let load: BackgroundLoad | undefined

useCluster({ brokers: BROKERS.length, env: FAULT_SETTINGS })
beforeAll(async () => {
  client = await connectToBrokers(cluster)
  onCleanup(() => client.close())
})

afterEach(() => load?.stop())

const partitionsOf = (topic: string): readonly PartitionInfo[] => client.metadata.state.partitionsOf(topic)

async function startLoad(topic: string, partitions: number): Promise<void> {
  await cluster.api.must('POST', '/topics', { topic_name: topic, partitions })
  load = await BackgroundLoad.start(cluster.api, topic, { paceMs: 60 })
  await until(
    () => partitionsOf(topic).length === partitions,
    60_000,
    () => `the metadata lacks ${topic}`,
  )
}

const move = (partition: PartitionInfo, target: readonly number[]) => moveReplicas(client, partition, target)

async function settled(topic: string): Promise<void> {
  await until(
    () =>
      partitionsOf(topic).every(
        (it) => it.move === undefined && it.departing.length + it.departed.length === 0,
      ),
    MOVE_LIMIT_MS,
    () => `the moves do not end: ${JSON.stringify(partitionsOf(topic))}`,
  )
}

/** Checks that every acknowledged message is stored once, on its replicas and nowhere else. */
async function checkAll(topic: string): Promise<void> {
  const { faults, storedCount } = await checkLoad(load!)
  expect(faults).toEqual([])
  const countsAt = (id: number): Map<string, number> =>
    new Map(Array.from(cluster.storedMessages(id, topic), ([name, { length }]) => [name, length]))
  let counts: Map<string, number>[] = []
  await until(
    () => {
      counts = BROKERS.map(countsAt)
      const all = partitionsOf(topic).flatMap(({ name, replicas }) =>
        replicas.map((id) => counts[id - 1]!.get(name) ?? 0),
      )
      return all.reduce((sum, count) => sum + count, 0) === storedCount * 3
    },
    60_000,
    () => `the databases hold ${JSON.stringify(counts.map((it) => [...it]))} of ${storedCount} messages`,
  )
  for (const { name, replicas } of partitionsOf(topic))
    for (const id of BROKERS) {
      const isReplica = (replicas as readonly number[]).includes(id)
      expect([name, id, counts[id - 1]!.has(name)]).toEqual([name, id, isReplica])
    }
}

test('a partition moves to other brokers under load, and back to where it was', async () => {
  const topic = 'moves'
  await startLoad(topic, 1)
  const others = (): number[] =>
    BROKERS.filter((id) => !(partitionsOf(topic)[0]!.replicas as readonly number[]).includes(id))
  for (let round = 0; round < 3; round++) {
    const target = [...others(), partitionsOf(topic)[0]!.replicas[round]!]
    await move(partitionsOf(topic)[0]!, target)
    await settled(topic)
    expect(partitionsOf(topic)[0]!.replicas).toEqual(target)
  }
  await checkAll(topic)
})

test('the replication factor changes under load: five replicas survive two failures, and one replica has every message', async () => {
  const topic = 'resized'
  await startLoad(topic, 1)
  const replicas = (): readonly number[] => partitionsOf(topic)[0]!.replicas
  const acknowledgesMore = async (): Promise<void> => {
    const wanted = load!.count + 50
    await until(
      () => load!.count >= wanted,
      MOVE_LIMIT_MS,
      () => `${topic} accepts no messages`,
    )
  }
  const resize = async (count: number): Promise<void> => {
    await cluster.api.must('PATCH', `/topics/${topic}`, { replication_factor: count })
    await until(
      () => replicas().length === count,
      MOVE_LIMIT_MS,
      () => `the replicas are ${replicas().join()}`,
    )
    await settled(topic)
    await acknowledgesMore()
  }
  await acknowledgesMore()
  const original = replicas().slice(0, 2)
  await resize(5)
  const frozen = cluster.simulated.brokers.filter(({ id }) => original.includes(id))
  expect(frozen).toHaveLength(2)
  for (const broker of frozen) broker.pause()
  try {
    await acknowledgesMore()
  } finally {
    for (const broker of frozen) broker.resume()
  }
  await resize(1)
  await resize(3)
  await checkAll(topic)
})

test('moves finish although brokers are killed, and lose, duplicate and leave behind nothing', async () => {
  const topic = 'killed'
  await startLoad(topic, 3)
  const { random } = currentWorld()
  for (let round = 0; round < 6; round++) {
    const start = random.below(BROKERS.length)
    const target = [0, 1, 2].map((step) => BROKERS[(start + step * (1 + (round % 2))) % BROKERS.length]!)
    for (const partition of partitionsOf(topic)) await move(partition, target)
    await new Promise((resolve) => setTimeout(resolve, random.below(1200)))
    const brokers = cluster.processes().filter(({ kind }) => kind === 'broker')
    cluster.kill(brokers[random.below(brokers.length)]!)
    await settled(topic)
    for (const partition of partitionsOf(topic)) expect(partition.replicas).toEqual(target)
  }
  await checkAll(topic)
})
