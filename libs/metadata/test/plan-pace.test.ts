import { describe, expect, test } from '@jest/globals'
import {
  type BalancePlan,
  DEFAULT_SETTINGS,
  type LeaderView,
  type MetadataCommand,
  MetadataState,
  nextAction,
  ordersFor,
  type PartitionInfo,
  planLimits,
} from '@sluice/metadata'

const AT = 1_700_000_000_000
const MIB = 1024 * 1024

class Cluster {
  readonly state = new MetadataState()
  now = AT
  sizes = new Map<number, number>()
  missingBrokers: readonly number[] = []
  longMissingBrokers: readonly number[] = []

  constructor({ brokers = 3, partitions = 1000 } = {}) {
    const seats = Array.from({ length: brokers }, (_, i) => ({ id: i + 1, host: `h${i}`, port: 1, uuid: '' }))
    const settings = DEFAULT_SETTINGS
    this.do({ kind: 'bootstrap', at: AT, clusterId: 'c', brokers: seats, settings })
    this.do({ kind: 'create-topic', at: AT, topic: 'orders', partitions })
  }

  get plan(): BalancePlan {
    return this.state.plan!
  }

  get moving(): readonly PartitionInfo[] {
    return [...this.state.partitions()].filter(({ move }) => move !== undefined)
  }

  do(command: MetadataCommand): void {
    expect(this.state.apply(this.state.version + 1, command).result).not.toHaveProperty('error')
  }

  add(): void {
    this.do({ kind: 'add-broker', at: this.now, host: 'new', port: 1, uuid: 'new' })
  }

  evict(brokerId: number): void {
    this.missingBrokers = [brokerId]
    this.do({ kind: 'set-broker-state', at: this.now, brokerId, state: 'evicted' })
  }

  setSizes(bytesOf: (position: number) => number): void {
    this.sizes = new Map(Array.from(this.state.partitions(), ({ groupId }, i) => [groupId, bytesOf(i)]))
  }

  /** Applies the leader's decisions until none is due. */
  lead(): void {
    const { now, sizes, missingBrokers, longMissingBrokers } = this
    const view: LeaderView = {
      now,
      sizes,
      missingBrokers,
      longMissingBrokers,
      knowsTheDead: true,
      metadataMembers: [],
      by: 'b',
    }
    for (let count = 0; count < 2000; count++) {
      const action = nextAction(this.state, view)
      if (action === undefined) return
      this.do(action)
    }
    throw new Error('the decisions do not end')
  }

  finish(partitions = this.moving): void {
    for (const { groupId, moveId } of partitions)
      this.do({ kind: 'move-done', at: this.now, groupId, moveId })
  }

  /** Completes all moves in flight every 100 ms, and returns the size of each such wave. */
  waves(): number[] {
    const counts = []
    this.lead()
    while (this.moving.length > 0) {
      counts.push(this.moving.length)
      this.now += 100
      this.finish()
      this.lead()
    }
    return counts
  }
}

function replacing(options?: ConstructorParameters<typeof Cluster>[0]): Cluster {
  const cluster = new Cluster(options)
  cluster.add()
  cluster.evict(1)
  return cluster
}

describe('the number of moves in flight', () => {
  test('grows from 4 to 256 if the partitions are empty', () => {
    expect(replacing({}).waves()).toEqual([4, 12, 36, 108, 256, 256, 256, 72])
  })

  test.each([
    [MIB, 32],
    [8 * MIB, 4],
    [1024 * MIB, 4],
  ])('with partitions of %i bytes is at most %i', (bytes, count) => {
    const cluster = replacing({ partitions: 200 })
    cluster.setSizes(() => bytes)
    expect(Math.max(...cluster.waves())).toBe(count)
  })

  test('counts a partition of unknown size as an average one', () => {
    const cluster = replacing({ partitions: 200 })
    cluster.sizes.set(2, 100 * MIB)
    expect(Math.max(...cluster.waves())).toBe(4)
  })

  test('stays low if moves are slow, although their partitions seem to be empty', () => {
    const cluster = replacing()
    for (let count = 0; count < 50; count++) {
      cluster.lead()
      expect(cluster.moving.length).toBeLessThanOrEqual(6)
      cluster.now += 4000
      cluster.finish(cluster.moving.slice(0, 1))
    }
  })

  test('does not depend on the size of partitions that only lose a replica', () => {
    const cluster = new Cluster()
    cluster.setSizes(() => 1024 * MIB)
    cluster.evict(1)
    expect(Math.max(...cluster.waves())).toBe(256)
  })

  test.each([
    [0, 4],
    [0, 1],
    [1024 * MIB, 16],
  ])('with partitions of %i bytes is exactly the %i that an operator has chosen', (bytes, movesAtOnce) => {
    const cluster = replacing({ partitions: 64 })
    cluster.setSizes(() => bytes)
    const moves = ordersFor(cluster.state, 'repair', cluster)
    cluster.do({
      kind: 'start-plan',
      at: AT,
      reason: 'asked-for',
      ...planLimits({ movesAtOnce }),
      moves,
    })
    expect(new Set(cluster.waves())).toEqual(new Set([movesAtOnce]))
  })
})

test('the least protected partitions move first, and those without a quorum last', () => {
  const cluster = new Cluster({ brokers: 7, partitions: 1 })
  const placed: Record<string, readonly [replicas: number[], bytes: number]> = {
    leaderless: [[1, 2, 4], 0],
    whole: [[3, 4, 5], 0],
    spare: [[1, 4, 5, 6, 7], 0],
    large: [[1, 4, 5], 2000],
    small: [[1, 4, 5], 1000],
  }
  cluster.do({ kind: 'delete-topic', at: AT, topic: 'orders' })
  for (const [topic, [target, bytes]] of Object.entries(placed)) {
    cluster.do({ kind: 'create-topic', at: AT, topic, partitions: 1, replicationFactor: target.length })
    const { groupId } = cluster.state.partitionsOf(topic)[0]!
    cluster.do({ kind: 'move-replicas', at: AT, groupId, target })
    cluster.finish()
    const dropped = cluster.state
      .partitionByGroup(groupId)!
      .departing.map((brokerId) => ({ groupId, brokerId }))
    cluster.do({ kind: 'report-moves', at: AT, done: [], settled: [{ groupId, moveId: 1 }], dropped })
    cluster.sizes.set(groupId, bytes)
  }
  cluster.add()
  for (const brokerId of [1, 3]) cluster.do({ kind: 'set-broker-state', at: AT, brokerId, state: 'removing' })
  cluster.missingBrokers = [1, 2]
  const topics = ordersFor(cluster.state, 'repair', cluster).map(
    ({ groupId }) => cluster.state.partitionByGroup(groupId)!.topic,
  )
  expect(topics).toEqual(['small', 'large', 'spare', 'whole', 'leaderless'])
})

describe('a forced removal', () => {
  test('hands its remaining replicas straight to a broker that joins meanwhile, and rolls nothing back', () => {
    const cluster = new Cluster({ partitions: 20 })
    cluster.evict(1)
    cluster.lead()
    cluster.add()
    cluster.finish(cluster.moving.slice(0, 1))
    cluster.lead()
    expect(cluster.moving.map(({ move }) => move!.target.length)).toEqual([2, 2, 2])
    cluster.waves()
    expect(cluster.plan).toMatchObject({ id: 2, reason: 'broker-removed', state: 'done' })
    const direct = cluster.plan.moves.filter(({ from }) => from.length === 3)
    expect(direct).toHaveLength(16)
    for (const { replicas } of cluster.state.partitions()) expect(replicas.toSorted()).toEqual([2, 3, 4])
    expect(cluster.state.auditEvents().map(({ kind }) => kind)).not.toContain('move-undoing')
  })

  test('ends although the rollback of an earlier plan still waits for the broker', () => {
    const cluster = new Cluster({ partitions: 4 })
    cluster.evict(1)
    cluster.lead()
    cluster.do({ kind: 'cancel-plan', at: AT, planId: 1 })
    cluster.lead()
    cluster.now += 200_000
    cluster.lead()
    expect(cluster.moving.map(({ move }) => move!.target.toSorted().join())).toEqual(Array(4).fill('2,3'))
    cluster.waves()
    expect(cluster.state.broker(1)).toBeUndefined()
  })
})

describe('a partition whose only replica is on a lost broker', () => {
  function withSolos(): { cluster: Cluster; solos: () => readonly PartitionInfo[] } {
    const cluster = new Cluster({ partitions: 20 })
    cluster.do({ kind: 'create-topic', at: AT, topic: 'solo', partitions: 18, replicationFactor: 1 })
    const solos = (): readonly PartitionInfo[] =>
      cluster.state.partitionsOf('solo').filter(({ replicas }) => replicas.includes(1 as never))
    expect(solos()).toHaveLength(6)
    return { cluster, solos }
  }

  /** Completes every move that does not need broker 1. */
  function work(cluster: Cluster): void {
    for (let round = 0; round < 20; round++) {
      cluster.lead()
      cluster.finish(cluster.moving.filter(({ replicas }) => replicas.join() !== '1'))
    }
  }

  const placements = ({ state }: Cluster): string[] => [
    ...new Set(state.partitionsOf('orders').map(({ replicas }) => replicas.toSorted().join())),
  ]

  test('does not delay a replacement, keeps its replica, and moves when the broker returns', () => {
    const { cluster, solos } = withSolos()
    cluster.evict(1)
    work(cluster)
    cluster.add()
    work(cluster)
    expect(placements(cluster)).toEqual(['2,3,4'])
    expect(solos().map(({ move }) => move)).toEqual(Array(6).fill(undefined))
    cluster.missingBrokers = []
    cluster.waves()
    expect(cluster.state.broker(1)).toBeUndefined()
  })

  test('gives way to other repairs if the broker is lost during its move', () => {
    const { cluster, solos } = withSolos()
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'evicted' })
    work(cluster)
    cluster.missingBrokers = cluster.longMissingBrokers = [1]
    work(cluster)
    expect(cluster.plan).toMatchObject({ id: 1, state: 'running' })
    cluster.add()
    cluster.longMissingBrokers = []
    work(cluster)
    expect(cluster.plan).toMatchObject({ id: 1, state: 'running' })
    cluster.longMissingBrokers = [1]
    work(cluster)
    expect(placements(cluster)).toEqual(['2,3,4'])
    expect(solos().map(({ move }) => move?.target)).toEqual(Array(6).fill([1]))
    cluster.missingBrokers = cluster.longMissingBrokers = []
    cluster.waves()
    expect(solos().filter(({ move }) => move !== undefined)).toEqual([])
  })

  test('gets a higher replication factor when the broker returns', () => {
    const { cluster, solos } = withSolos()
    cluster.missingBrokers = [1]
    cluster.do({ kind: 'alter-topic', at: AT, topic: 'solo', replicationFactor: 2 })
    work(cluster)
    cluster.missingBrokers = []
    cluster.waves()
    expect(solos().filter(({ replicas }) => replicas.length < 2)).toEqual([])
  })
})

describe('a combined report', () => {
  const stateOf = ({ state }: Cluster): unknown => ({ ...state.toJSON(), version: 0 })

  test('has the effect of the separate ones, and ignores those that are outdated', () => {
    const [separate, combined] = [replacing({ partitions: 4 }), replacing({ partitions: 4 })]
    separate.lead()
    combined.lead()
    const done = separate.moving.map(({ groupId, moveId }) => ({ groupId, moveId }))
    const dropped = done.map(({ groupId }) => ({ groupId, brokerId: 1 }))
    separate.finish()
    for (const drop of dropped) separate.do({ kind: 'replica-dropped', at: AT, ...drop })
    for (const move of done) separate.do({ kind: 'move-settled', at: AT, ...move })
    const outdated = [{ groupId: 99, moveId: 1 }, ...done.map((move) => ({ ...move, moveId: 7 }))]
    const none = { kind: 'report-moves', at: AT, done: [], settled: [], dropped: [] } as const
    const before = stateOf(combined)
    combined.do({ ...none, done: outdated, settled: done })
    expect(stateOf(combined)).toEqual(before)
    combined.do({ ...none, done: [...done, ...outdated, ...done] })
    combined.do({ ...none, dropped, settled: done })
    expect(combined.plan.state).toBe('done')
    expect(stateOf(combined)).toEqual(stateOf(separate))
  })
})
