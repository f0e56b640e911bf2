import { describe, expect, test } from '@jest/globals'
import {
  DEFAULT_SETTINGS,
  encodeMetadataCommand,
  type MetadataCommand,
  MetadataState,
  nextAction,
  ordersFor,
  parseMetadataCommand,
  type PartitionInfo,
} from '@sluice/metadata'
import * as fc from 'fast-check'

const AT = 1_700_000_000_000
const NINE = Array.from('aaabbbccc')

/** Brokers 1 to n on hosts of their own, and a metadata leader that carries its plans out. */
class Cluster {
  readonly state = new MetadataState()
  /** The reasons of the plans that the cluster has started. */
  readonly plans: string[] = []

  constructor(racks: readonly string[], featureLevel = DEFAULT_SETTINGS.featureLevel) {
    const brokers = racks.map((_, i) => ({ id: i + 1, host: `h${i + 1}`, port: 7000, uuid: '' }))
    const settings = { ...DEFAULT_SETTINGS, featureLevel }
    this.do({ kind: 'bootstrap', at: AT, clusterId: 'c', brokers, settings })
    this.setRacks(racks)
  }

  get partitions(): readonly PartitionInfo[] {
    return [...this.state.partitions()]
  }

  /** The racks of each partition, such as `abc`. */
  get racks(): readonly string[] {
    return this.partitions.map((partition) => this.racksOf(partition).toSorted().join(''))
  }

  racksOf({ replicas }: PartitionInfo): readonly string[] {
    return replicas.map((id) => this.state.broker(id)!.rack)
  }

  do(command: MetadataCommand): void {
    const logged = parseMetadataCommand(JSON.parse(Buffer.from(encodeMetadataCommand(command)).toString()))
    expect(this.state.apply(this.state.version + 1, logged).result).not.toHaveProperty('error')
  }

  setRacks(racks: readonly string[]): void {
    for (const [i, rack] of racks.entries())
      this.do({
        kind: 'update-broker',
        at: AT,
        id: i + 1,
        host: `h${i + 1}`,
        port: 7000,
        uuid: `u${i}`,
        rack,
      })
  }

  createTopic(topic: string, partitions: number, replicationFactor = 3): void {
    this.do({ kind: 'create-topic', at: AT, topic, partitions, replicationFactor })
  }

  mark(status: 'dead' | 'alive', ids: readonly number[]): void {
    const brokers = ids.map((id) => [id, AT + 1] as const)
    const marks = ids.map((id) => ({ type: 'broker', id, status: 'dead', reason: 'silent' }) as const)
    if (status === 'dead') this.do({ kind: 'mark', at: AT, marks })
    else this.do({ kind: 'activity', at: AT + 1, producers: [], consumers: [], brokers })
  }

  /** Applies the leader's next decision. Dead brokers keep their replicas unless `rebuilds` is set. */
  decide(rebuilds = false): boolean {
    const view = { now: AT + 1, knowsTheDead: rebuilds, metadataMembers: [], by: 'broker 1' }
    const action = nextAction(this.state, view)
    if (action === undefined) return false
    if (action.kind === 'start-plan') this.plans.push(action.reason)
    this.do(action)
    return true
  }

  /** Runs until the leader has nothing left to decide. */
  settle(rebuilds = false): void {
    for (let round = 0; round < 500; round++) {
      const moving = this.partitions.filter(({ move }) => move !== undefined)
      for (const { groupId, moveId } of moving) {
        this.do({ kind: 'move-done', at: AT, groupId, moveId })
        for (const brokerId of this.state.partitionByGroup(groupId)!.departing)
          this.do({ kind: 'replica-dropped', at: AT, groupId, brokerId })
        this.do({ kind: 'move-settled', at: AT, groupId, moveId })
      }
      if (!this.decide(rebuilds) && moving.length === 0) return
    }
    throw new Error(`The cluster never stops planning: ${this.plans.join()}`)
  }
}

/** Twelve partitions that were created before the brokers had racks. */
function colocated(featureLevel?: number): Cluster {
  const cluster = new Cluster(Array<string>(9).fill(''), featureLevel)
  cluster.createTopic('orders', 12)
  cluster.setRacks(NINE)
  expect(cluster.racks.slice(0, 6)).toEqual(['aaa', 'bbb', 'ccc', 'aab', 'bcc', 'abc'])
  return cluster
}

const countOf = <T>(list: readonly T[], wanted: T): number => list.filter((it) => it === wanted).length

test.each([
  [6, [1, 2]],
  [7, [1, 1]],
])('at level %i, sole replicas are placed on the brokers %j while broker 2 joins', (level, brokerIds) => {
  const cluster = new Cluster([''], level)
  cluster.do({ kind: 'add-broker', at: AT, host: 'h2', port: 7000, uuid: 'new' })
  cluster.do({ kind: 'create-topic', at: AT, topic: 'sole', partitions: 2, replicationFactor: 1 })
  expect(cluster.partitions.flatMap(({ replicas }) => replicas)).toEqual(brokerIds)
})

describe('a new partition', () => {
  test('has one replica in each rack, however it is created, and brokers share the load evenly', () => {
    const cluster = new Cluster(NINE)
    cluster.createTopic('orders', 15)
    cluster.do({ kind: 'add-partition', at: AT, topic: 'orders' })
    cluster.do({ kind: 'add-partition', at: AT, topic: 'orders', expectedCount: 16 })
    cluster.do({ kind: 'register-producer', at: AT, topic: 'implicit' })
    expect(cluster.racks).toEqual(Array(18).fill('abc'))
    const held = cluster.partitions.flatMap(({ replicas }) => replicas)
    const led = cluster.partitions.map(({ replicas }) => replicas[0])
    for (const { id } of cluster.state.brokers())
      expect([countOf(held, id), countOf(led, id)]).toEqual([6, 2])
    expect(cluster.decide()).toBe(false)
  })

  test('is spread over hosts when brokers have no rack', () => {
    const cluster = new Cluster(['', '', '', ''])
    cluster.do({ kind: 'update-broker', at: AT, id: 2, host: 'h1', port: 7001, uuid: 'u1' })
    cluster.createTopic('orders', 2, 2)
    expect(cluster.partitions.map(({ replicas }) => replicas)).toEqual([
      [1, 3],
      [2, 4],
    ])
  })

  test('gets the replicas that version 0.3.0 computes while the feature level is below 5', () => {
    const cluster = new Cluster(NINE, 4)
    cluster.createTopic('orders', 4)
    expect(cluster.partitions.map(({ replicas }) => replicas.join(''))).toEqual(['123', '456', '789', '235'])
  })
})

describe('partitions with replicas in one rack', () => {
  test('are repaired by one plan', () => {
    const cluster = colocated()
    const leaders = (): unknown => cluster.partitions.map(({ replicas }) => replicas[0])
    const before = leaders()
    cluster.settle()
    expect(cluster.racks).toEqual(Array(12).fill('abc'))
    expect(cluster.plans).toEqual(['replicas-colocated'])
    expect(leaders()).toEqual(before)
  })

  test('cannot be given a reason that version 0.3.0 would fail to parse', () => {
    const limits = { movesAtOnce: 1, moveTimeoutMs: 1000 }
    const plan = { kind: 'start-plan', at: AT, reason: 'replicas-colocated', moves: [], ...limits } as const
    expect(colocated(4).state.levelRejection(plan)).toMatchObject({ error: { code: 'UNSUPPORTED_VERSION' } })
  })

  test('stay after an operator cancels the plan, until another partition violates the rule', () => {
    const cluster = colocated()
    cluster.decide()
    cluster.do({ kind: 'cancel-plan', at: AT, planId: cluster.state.plan!.id })
    cluster.settle()
    expect(countOf(cluster.racks, 'abc')).toBe(7)
    expect(cluster.plans).toHaveLength(1)
    cluster.do({ kind: 'update-broker', at: AT, id: 4, host: 'h4', port: 7000, uuid: 'u3', rack: 'a' })
    cluster.settle()
    expect(cluster.racks).toEqual(Array(12).fill('abc'))
  })

  test('stay while one of their brokers is in maintenance', () => {
    const cluster = colocated()
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'maintenance' })
    cluster.settle()
    expect(countOf(cluster.racks, 'aaa')).toBe(1)
    expect(countOf(cluster.racks, 'abc')).toBe(11)
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'active' })
    cluster.settle()
    expect(cluster.racks).toEqual(Array(12).fill('abc'))
  })

  test('wait while the replicas of a dead broker are rebuilt', () => {
    const cluster = colocated()
    cluster.decide()
    cluster.mark('dead', [9])
    cluster.decide(true)
    expect(cluster.state.plan).toMatchObject({ state: 'cancelled' })
    cluster.settle(true)
    expect(cluster.plans).toEqual([cluster.plans[0], 'broker-dead', cluster.plans[0]])
    expect(cluster.racks).toEqual(Array(12).fill('abc'))
  })

  test('are spread again when a dead rack returns after its replicas were rebuilt', () => {
    const cluster = new Cluster(NINE)
    cluster.createTopic('orders', 6)
    cluster.mark('dead', [7, 8, 9])
    cluster.settle(true)
    expect(new Set(cluster.racks)).toEqual(new Set(['aab', 'abb']))
    cluster.mark('alive', [7, 8, 9])
    cluster.settle(true)
    expect(cluster.racks).toEqual(Array(6).fill('abc'))
    expect(cluster.plans).toEqual(['broker-dead', 'replicas-colocated'])
  })
})

/** The number of replicas in each rack, largest first. A broker without a rack is a rack of its own. */
function rackSizes(racks: readonly string[]): readonly number[] {
  const named = racks.map((rack, i) => (rack === '' ? String(i) : rack))
  return Array.from(new Set(named), (rack) => countOf(named, rack)).sort((a, b) => b - a)
}

/** The most even rack sizes that `count` of these brokers can have: each round takes one from every rack that has one left. */
function bestRackSizes(racks: readonly string[], count: number): readonly number[] {
  const sizes = rackSizes(racks)
  const taken = sizes.map(() => 0)
  for (let left = count, round = 0; left > 0; round++)
    for (const [i, size] of sizes.entries()) if (size > round && left-- > 0) taken[i] = round + 1
  return taken.filter((size) => size > 0)
}

test('in any cluster, creation and automatic repair reach the best spread over racks, and then nothing moves', async () => {
  const rack = fc.constantFrom('', 'a', 'a', 'b', 'b', 'c', 'd')
  const broker = fc.record({
    first: rack,
    later: rack,
    isDead: fc.integer({ min: 0, max: 5 }).map((n) => n === 5),
  })
  const topic = fc.record({
    partitions: fc.integer({ min: 1, max: 8 }),
    replicas: fc.integer({ min: 1, max: 5 }),
  })
  const brokersArbitrary = fc.array(broker, { minLength: 5, maxLength: 12 })
  await fc.assert(
    fc.property(brokersArbitrary, fc.array(topic, { minLength: 1, maxLength: 3 }), (brokers, topics) => {
      const firstRacks = brokers.map(({ first }) => first)
      const cluster = new Cluster(firstRacks)
      for (const [i, { partitions, replicas }] of topics.entries())
        cluster.createTopic(`t${i}`, partitions, replicas)
      const created = cluster.partitions
      for (const partition of created)
        expect(rackSizes(cluster.racksOf(partition))).toEqual(
          bestRackSizes(firstRacks, partition.replicas.length),
        )
      expect(cluster.decide()).toBe(false)

      const dead = brokers.flatMap(({ isDead }, i) => (isDead ? [i + 1] : []))
      const liveRacks = brokers.flatMap(({ isDead, later }) => (isDead ? [] : [later]))
      cluster.setRacks(brokers.map(({ later }) => later))
      cluster.mark('dead', dead)
      cluster.settle()
      expect(cluster.plans.length).toBeLessThanOrEqual(1)
      for (const [i, partition] of cluster.partitions.entries()) {
        const { replicas } = created[i]!
        const isFrozen = replicas.some((id) => dead.includes(id))
        const wanted = isFrozen ? replicas : bestRackSizes(liveRacks, replicas.length)
        expect(isFrozen ? partition.replicas : rackSizes(cluster.racksOf(partition))).toEqual(wanted)
        expect(partition.replicas.filter((id) => dead.includes(id) && !replicas.includes(id))).toEqual([])
      }

      // A full rebalance must not undo the spread, or the two kinds of plan would alternate.
      cluster.mark('alive', dead)
      const moves = ordersFor(cluster.state, 'even')
      cluster.do({
        kind: 'start-plan',
        at: AT,
        reason: 'asked-for',
        movesAtOnce: 64,
        moveTimeoutMs: 1000,
        moves,
      })
      const planCount = cluster.plans.length
      cluster.settle()
      expect(cluster.plans).toHaveLength(planCount)
    }),
    { seed: 79, numRuns: 200 },
  )
})
