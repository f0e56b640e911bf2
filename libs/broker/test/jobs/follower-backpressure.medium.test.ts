import { setImmediate } from 'node:timers/promises'
import { expect, jest, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { type NodeId, RaftHost, VolatileStore } from '@sluice/raft'
import { MemoryPartition } from '../../src/testing/memory-partitions.js'
import { TestCluster } from '../../src/testing/test-cluster.js'

const NODES = [1, 2] as NodeId[]

test('a follower with too many unflushed outcomes leaves entries in its log until a flush, and they are committed meanwhile', async () => {
  const cluster = await TestCluster.start(1)
  cluster.metadata.propose({ kind: 'create-topic', at: Date.now(), topic: 'A', partitions: 1 })
  const { state } = cluster.metadata
  const hosts = NODES.map((nodeId): RaftHost => {
    const send = (to: NodeId, frame: Uint8Array): boolean => {
      const copy = Uint8Array.from(frame)
      void setImmediate().then(() => hosts[to - 1]!.receive(nodeId, copy))
      return true
    }
    const onFatal = (error: unknown): never => {
      throw error
    }
    const random = new SeededRandom(nodeId)
    return new RaftHost({ nodeId, store: new VolatileStore(), transport: { send }, random, onFatal })
  })
  const stores = NODES.map(() => new MemoryDatabase().stores())
  const partitions = hosts.map(
    (host, i) => new MemoryPartition(host, state.partitionsOf('A')[0]!, state, stores[i]!, NODES),
  )
  const tickUntil = (isDone: () => boolean): Promise<void> =>
    until(() => {
      for (const host of hosts) host.tick()
      return isDone()
    }, 10_000)
  const flushing = Promise.withResolvers<undefined>()
  try {
    await tickUntil(() => partitions.some(({ replica }) => replica.isLeading))
    const place = partitions.findIndex(({ replica }) => !replica.isLeading)
    const [follower, leader] = [partitions[place]!.replica, partitions[1 - place]!.replica]
    const store = stores[place]!.partitions
    const flush = store.flush.bind(store)
    jest.spyOn(store, 'flush').mockImplementation((...all) => flushing.promise.then(() => flush(...all)))
    const cancel = (offset: number) =>
      leader.leader().updateConsumer({ kind: 'cancel', consumerId: 1, offset, at: 1, timestamp: 1 })
    await cancel(0)
    await tickUntil(() => follower.appliedIndex === leader.appliedIndex)
    const { appliedIndex } = follower
    // Another partition fills the memory. Each commit needs the follower, and tells it of the previous one.
    follower.outcomeMemory.report({}, Number.MAX_SAFE_INTEGER / 2)
    for (const offset of [1, 2, 3]) await cancel(offset)
    expect([follower.appliedIndex, leader.appliedIndex]).toEqual([appliedIndex, appliedIndex + 3])
    flushing.resolve(undefined)
    await tickUntil(() => follower.appliedIndex === leader.appliedIndex)
    expect(follower.consumers.leases(1).isCancelled(3)).toBe(true)
  } finally {
    flushing.resolve(undefined)
    for (const host of hosts) host.stop()
    await Promise.all([...partitions.map((partition) => partition.close()), cluster.close()])
  }
})
