import { setImmediate } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import type { LeaseRequest, Settlement, SubscribeResponse } from '@sluice/contracts'
import { encodeRecordBatch, toFilterJson, toTopicName } from '@sluice/domain'
import { SeededRandom, systemClock } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { MemoryDatabase } from '@sluice/persistence/testing'
import {
  type LogWrite,
  type NodeId,
  type RaftGroupId,
  RaftHost,
  Role,
  type StateMachine,
  VolatileStore,
} from '@sluice/raft'
import type { RpcConnection } from '@sluice/rpc'
import { ConsumerFilters } from '../../src/delivery/filters/consumer-filters.js'
import { FetchFences } from '../../src/delivery/groups/fetch-fences.js'
import { type LeaseParts, MessageLeases } from '../../src/delivery/message-leases.js'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { Subscriptions } from '../../src/delivery/subscriptions.js'
import { TakeoverFence } from '../../src/delivery/groups/takeover-fence.js'
import { MemoryPartition } from '../../src/testing/memory-partitions.js'
import { TestCluster } from '../../src/testing/test-cluster.js'
import { requestId as id } from '../single-replica.js'
import { KeyQueues } from '../../src/delivery/filing/key-queues.js'

const CONSUMER = 1
const NODES = [1, 2, 3] as NodeId[]
/** A subscription ends before a partition checks its subscriptions unprompted, so a lost wake-up fails the test. */
const WAIT_MS = 9000
const NOTHING = { kind: 'ended', raftGroupIds: [] }

/** Records the number of log entries in each append, which a real log commits with one disk sync. */
class CountingStore extends VolatileStore {
  readonly entryCounts: number[] = []

  override append(writes: readonly LogWrite[], done?: () => void): void {
    const count = writes.reduce((sum, { entries = [] }) => sum + entries.length, 0)
    if (count > 0) this.entryCounts.push(count)
    super.append(writes, done)
  }
}

let cluster: TestCluster
let hosts: RaftHost[]
let stores: CountingStore[]
let partition: MemoryPartition
let parts: LeaseParts
let subscriptions: Subscriptions
let isLeaderIsolated: boolean
let hasNewLeader: boolean
let closeListeners: (() => void)[]
let connection: RpcConnection
let refreshMetadata: () => void

// The partition has three replicas, and the first one leads. The hosts get timer ticks only from `passTime`.
beforeEach(async () => {
  cluster = await TestCluster.start(1, { featureLevel: FEATURES.max })
  cluster.metadata.propose({ kind: 'create-topic', at: Date.now(), topic: 'A', partitions: 1 })
  const { state } = cluster.metadata
  const info = state.partitionsOf('A')[0]!
  isLeaderIsolated = hasNewLeader = false
  stores = NODES.map(() => new CountingStore())
  const network = (hosts = NODES.map((nodeId, i): RaftHost => {
    const send = (to: NodeId, frame: Uint8Array): boolean => {
      const copy = Uint8Array.from(frame)
      const isLost = isLeaderIsolated && (nodeId === NODES[0] || to === NODES[0])
      if (!isLost) void setImmediate().then(() => network[to - 1]!.receive(nodeId, copy))
      return true
    }
    const onFatal = (error: unknown): never => {
      throw error
    }
    return new RaftHost({
      nodeId,
      store: stores[i]!,
      transport: { send },
      random: new SeededRandom(nodeId),
      onFatal,
    })
  }))
  const follower: StateMachine = {
    apply: () => undefined,
    stateChanged: ({ role }) => void (hasNewLeader ||= role === Role.LEADER),
  }
  const group = { id: info.groupId as number as RaftGroupId, uuid: new Uint8Array(16), name: info.name }
  for (const host of hosts.slice(1))
    host.openGroup({ ...group, voters: NODES, applied: 0, machine: follower })
  partition = new MemoryPartition(hosts[0]!, info, state, new MemoryDatabase().stores(), NODES)
  await until(() => partition.replica.isLeading, 10_000)
  const reader = new PartitionReader({
    readBatches: () => Promise.resolve([]),
    offsetAtTime: () => Promise.resolve(undefined),
  })
  const metadata = { state, refresh: () => Promise.resolve().then(() => refreshMetadata()) }
  const filters = new ConsumerFilters(reader, metadata)
  refreshMetadata = () => undefined
  parts = {
    reader,
    fences: new FetchFences(() => false),
    takeovers: new TakeoverFence(metadata),
    keyQueues: new KeyQueues(reader, () => undefined, filters),
    filters,
    clock: systemClock,
  }
  subscriptions = new Subscriptions(parts, () => partition.replica)
  closeListeners = []
  const onClose = (listener: () => void): void => void closeListeners.push(listener)
  connection = { isClosed: false, unsentBytes: 0, onClose }
})

afterEach(async () => {
  for (const host of hosts) host.stop()
  await partition.close()
  await cluster.close()
})

function requestOf(number: number, fields: Partial<LeaseRequest> = {}): LeaseRequest {
  return {
    consumerId: CONSUMER,
    requestId: id(number),
    attempt: 1,
    messagesMax: 1,
    bytesMax: 100_000,
    leaseMs: 60_000,
    deliveriesMax: 10,
    lookupOnly: false,
    skipDeleted: true,
    order: 'any',
    hasOthers: false,
    ...fields,
  }
}

function subscribe(
  number: number,
  { waitedMs = 0, ...fields }: Partial<LeaseRequest> & { readonly waitedMs?: number } = {},
): Promise<SubscribeResponse> {
  const raftGroupIds = [partition.replica.info.groupId]
  const request = requestOf(number, fields)
  return subscriptions.subscribe(
    { raftGroupIds, waitMs: WAIT_MS, waitedMs, isOnlyBroker: true, request },
    connection,
  )
}

/** Publishes messages that all have the same key. */
function produce(count = 1): Promise<unknown> {
  const record = { timestamp: 1000, key: Buffer.from('k'), value: Buffer.from('v'), headers: [] }
  return partition.produce(encodeRecordBatch({ records: Array.from({ length: count }, () => record) }))
}

/** Lets several election timeouts pass on all hosts. */
async function passTime(): Promise<void> {
  for (let tick = 0; tick < 200; tick++) {
    for (const host of hosts) host.tick()
    for (let turn = 0; turn < 4; turn++) await setImmediate()
  }
}

const leases = (): MessageLeases => new MessageLeases(partition.replica.leader(), parts)

/** Settles the message at offset 0, which request 1 holds. */
const settle = (settlement: Settlement): Promise<unknown> =>
  leases().settle({ consumerId: CONSUMER, settlement, messages: [{ requestId: id(1), from: 0, to: 1 }] })

const leased = (from: number, deliveries = 1): Record<string, unknown> => ({
  kind: 'leased',
  response: { parts: [{ from, to: from + 1, deliveries }] },
})

describe('a lease of a batch that is not committed yet', () => {
  test('is written together with the batch, in one append on every replica', async () => {
    const pushed = subscribe(1)
    await setImmediate()
    for (const { entryCounts } of stores) entryCounts.length = 0
    await produce()
    expect(await pushed).toMatchObject(leased(0))
    expect(stores.map(({ entryCounts }) => entryCounts)).toEqual([[2], [2], [2]])
  })

  test('follows the batch in the log, although an earlier lease entry still has room', async () => {
    await produce()
    await subscribe(1)
    const pushed = subscribe(2)
    await Promise.all([settle({ kind: 'extend', forMs: 60_000 }), produce()])
    expect(await pushed).toMatchObject(leased(1))
  })

  test('is never delivered if the leader is deposed before the commit', async () => {
    const outcomes = Promise.allSettled([subscribe(1)])
    isLeaderIsolated = true
    stores[0]!.entryCounts.length = 0
    const produced = Promise.allSettled([produce()])
    await until(() => stores[0]!.entryCounts.length > 0, 10_000)
    expect(partition.replica.leader().projection.countHeldBy(CONSUMER, id(1))).toBe(1)
    await passTime()
    isLeaderIsolated = false
    await passTime()
    expect(hasNewLeader).toBe(true)
    expect(await outcomes).toMatchObject([{ status: 'rejected', reason: { outcome: 'unknown' } }])
    expect(await produced).toMatchObject([{ status: 'rejected' }])
    expect(partition.end).toBe(0)
  })
})

describe('a subscription is served', () => {
  test('by idle workers before busy ones, and then by the longest wait', async () => {
    const pushed = [
      subscribe(1, { hasOthers: true, waitedMs: 200_000 }),
      subscribe(2, { waitedMs: 0 }),
      subscribe(3, { hasOthers: true, waitedMs: 300_000 }),
      subscribe(4, { waitedMs: 100_000 }),
    ]
    await produce(4)
    expect(await Promise.all(pushed)).toMatchObject([leased(3), leased(1), leased(2), leased(0)])
  })

  test('when a lease expires', async () => {
    await produce()
    await subscribe(1, { leaseMs: 200 })
    expect(await subscribe(2)).toMatchObject(leased(0, 2))
  })

  test.each<[string, () => Promise<unknown>, number]>([
    ['a nack', () => settle({ kind: 'nack', afterMs: 0, error: '' }), 2],
    ['a backoff', () => settle({ kind: 'nack', afterMs: 50, error: '' }), 2],
    ['a release', () => settle({ kind: 'release' }), 1],
    ['a lease that was shortened', () => settle({ kind: 'extend', forMs: 50 }), 2],
    [
      'a seek',
      () =>
        partition.replica.leader().updateConsumer({
          kind: 'set',
          consumerId: CONSUMER,
          requestId: id(9),
          offset: 0,
          forwardOnly: false,
        }),
      1,
    ],
    [
      'a redrive',
      async () => {
        await settle({ kind: 'acknowledge' })
        await partition.replica.leader().updateConsumer({ kind: 'redrive', consumerId: CONSUMER, offset: 0 })
      },
      1,
    ],
  ])('after %s', async (_name, free, deliveries) => {
    await produce()
    await subscribe(1)
    const pushed = subscribe(2)
    await setImmediate()
    await free()
    expect(await pushed).toMatchObject(leased(0, deliveries))
  })

  test.each(['key', 'partition'] as const)(
    'with order %s only after the earlier message is acknowledged',
    async (order) => {
      const first = subscribe(1, { order })
      await produce(2)
      expect(await first).toMatchObject(leased(0))
      expect(await leases().lease(requestOf(2, { order }))).toMatchObject({ parts: [] })
      const second = subscribe(2, { order })
      expect(await Promise.race([second, partition.replica.leader().barrier()])).toBeUndefined()
      await settle({ kind: 'acknowledge' })
      expect(await second).toMatchObject(leased(1))
    },
  )

  test('when retention deletes the message that blocked the partition', async () => {
    await produce(2)
    await subscribe(1, { order: 'partition' })
    await settle({ kind: 'nack', afterMs: 60_000, error: '' })
    const pushed = subscribe(2, { order: 'partition' })
    await setImmediate()
    await partition.trim(1)
    expect(await pushed).toMatchObject({ response: { parts: [{ from: 1, to: 2 }], skipped: 1 } })
  })
})

describe('a subscription leases nothing', () => {
  test.each<[string, () => void]>([
    ['it is withdrawn', () => subscriptions.unsubscribe(requestOf(1))],
    ['its connection closes', () => closeListeners.forEach((listener) => listener())],
  ])('after %s', async (_name, end) => {
    const pushed = subscribe(1)
    end()
    await produce()
    expect(await pushed).toEqual(NOTHING)
    expect(await subscribe(2)).toMatchObject(leased(0))
  })

  test('after a retry of its request, and the next subscription receives the message', async () => {
    const stale = Promise.allSettled([subscribe(1, { waitedMs: 100_000 })])
    await leases().lease(requestOf(1, { attempt: 2, lookupOnly: true }))
    const other = subscribe(2)
    await produce()
    expect(await stale).toMatchObject([{ reason: { code: 'MANAGER_UNAVAILABLE' } }])
    expect(await other).toMatchObject(leased(0))
  })

  test('if its request already holds messages, which stay leased', async () => {
    await produce(2)
    await subscribe(1)
    expect(await subscribe(1)).toEqual({ kind: 'ended', raftGroupIds: [partition.replica.info.groupId] })
    expect(await settle({ kind: 'acknowledge' })).toEqual({ rejected: [], finished: [] })
  })

  test('at the leader of an idle partition that was replaced without noticing, and names the partition', async () => {
    await passTime()
    isLeaderIsolated = true
    await passTime()
    expect([hasNewLeader, partition.replica.isLeading]).toEqual([true, true])
    const pushed = subscribe(1)
    await passTime()
    expect(await pushed).toEqual({ kind: 'ended', raftGroupIds: [partition.replica.info.groupId] })
  })

  test('once the replica no longer leads, and names the partition', async () => {
    const pushed = subscribe(1)
    await setImmediate()
    await partition.close()
    expect(await pushed).toEqual({ kind: 'ended', raftGroupIds: [partition.replica.info.groupId] })
  })
})

/** Registers the consumer with a filter that rejects every message of `produce`. */
function registerFiltered(): void {
  const retry = { delayMs: 0, delayMsMax: 0, growth: 'fixed', jitter: false } as const
  const terms = {
    leaseMs: 1000,
    deliveriesMax: 5,
    deadLetterTopic: toTopicName('A.dead'),
    retry,
    filter: toFilterJson({ key: 'other' }),
  }
  cluster.metadata.propose({
    kind: 'register-consumer',
    at: 1,
    topic: 'A',
    start: 'earliest',
    ack: 'each',
    leases: terms,
  })
}

test("a leader whose metadata lacks a consumer's filter delivers nothing until it has the filter", async () => {
  await produce()
  await expect(subscribe(1, { isFiltered: true })).rejects.toMatchObject({ code: 'MANAGER_UNAVAILABLE' })

  refreshMetadata = registerFiltered
  expect(await leases().lease(requestOf(3, { isFiltered: true }))).toMatchObject({ parts: [] })
  expect(partition.cursor(CONSUMER)).toBe(1)
})

test('a lease request fails if a transfer of leadership rejects its proposal to pass a gap', async () => {
  registerFiltered()
  await produce()
  isLeaderIsolated = true
  partition.replica.group.transferLeadership(NODES[1]!)
  await expect(leases().lease(requestOf(1, { isFiltered: true }))).rejects.toMatchObject({
    code: 'NOT_LEADER',
  })
})
