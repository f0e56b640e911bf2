import { describe, expect, jest, test } from '@jest/globals'
import {
  type BalancePlan,
  DEFAULT_SETTINGS,
  isReplicationSettled,
  type MetadataCommand,
  MetadataState,
  type MoveOrder,
  nextAction,
  type PartitionInfo,
} from '@sluice/metadata'

const AT = 1_700_000_000_000
const LIMITS = { movesAtOnce: 2, moveTimeoutMs: 1000 }

/** Three brokers with six partitions of three replicas. */
class Cluster {
  readonly state = new MetadataState()
  now = AT
  metadataMembers: readonly number[] = [1, 2, 3]
  missingBrokers: readonly number[] = []

  constructor(brokers = [1, 2, 3], settings = DEFAULT_SETTINGS) {
    const seats = brokers.map((id) => ({ id, host: `h${id}`, port: 7000 + id, uuid: '' }))
    this.do({ kind: 'bootstrap', at: AT, clusterId: 'c', brokers: seats, settings })
    this.do({ kind: 'create-topic', at: AT, topic: 'orders', partitions: 6 })
  }

  get plan(): BalancePlan {
    return this.state.plan!
  }

  get partitions(): readonly PartitionInfo[] {
    return this.state.partitionsOf('orders')
  }

  do(command: MetadataCommand): Record<string, unknown> {
    return this.state.apply(this.state.version + 1, command).result
  }

  errorOf(command: MetadataCommand): unknown {
    return (this.do(command)['error'] as { code?: string } | undefined)?.code
  }

  add(): number {
    const port = 7000 + this.state.brokers().length + 1
    const added = this.do({ kind: 'add-broker', at: this.now, host: `h${port}`, port, uuid: `u${port}` })
    return added['brokerId'] as number
  }

  seen(...ids: number[]): void {
    const brokers = ids.map((id) => [id, ++this.now] as const)
    this.do({ kind: 'activity', at: this.now, producers: [], consumers: [], brokers })
  }

  /** Applies the leader's decisions until none is due, and returns their kinds. */
  lead(knowsTheDead = true): string[] {
    const kinds: string[] = []
    for (let i = 0; i < 100; i++) {
      const action = nextAction(this.state, {
        now: this.now,
        knowsTheDead,
        metadataMembers: this.metadataMembers,
        missingBrokers: this.missingBrokers,
        by: 'broker 1',
      })
      if (action === undefined) return kinds
      kinds.push(action.kind)
      expect(this.do(action)).not.toHaveProperty('error')
    }
    throw new Error(`there is no end to ${kinds.join()}`)
  }

  /** Returns a function that lists the audit events from now on. */
  tellFrom(): () => string[] {
    const known = this.state.auditEvents().length
    return () =>
      this.state
        .auditEvents()
        .slice(known)
        .map(({ kind, subject, reason, by }) => `${kind} ${subject}: ${reason} [${by ?? 'nobody'}]`)
  }

  /** Completes every move in progress. */
  movesEnd(): void {
    for (const { groupId, moveId, move } of this.partitions)
      if (move !== undefined) this.do({ kind: 'move-done', at: ++this.now, groupId, moveId })
  }

  /** Applies decisions and completes moves until the cluster is idle. */
  settle(): void {
    while (this.lead().length > 0 || this.partitions.some(({ move }) => move !== undefined)) this.movesEnd()
  }

  states(): Record<string, number> {
    const counts: Record<string, number> = {}
    for (const { state } of this.plan.moves) counts[state] = (counts[state] ?? 0) + 1
    return counts
  }
}

describe('a broker that is added', () => {
  test('gets its share after its first heartbeat, a few moves at a time, and then becomes active', () => {
    const cluster = new Cluster()
    const id = cluster.add()
    expect(cluster.lead()).toEqual([])
    cluster.seen(id)
    cluster.lead()
    expect(cluster.plan).toMatchObject({ reason: 'broker-added', brokerId: 4, state: 'running' })
    expect(cluster.partitions.filter(({ move }) => move !== undefined).length).toBeLessThanOrEqual(4)
    cluster.settle()
    expect(cluster.plan.state).toBe('done')
    expect(
      cluster.partitions.filter(({ replicas }) => (replicas as readonly number[]).includes(id)).length,
    ).toBeGreaterThanOrEqual(4)
    expect(cluster.state.broker(id)!.state).toBe('active')
  })

  test('takes no replica from healthy brokers while another is missing, and replaces that one', () => {
    const cluster = new Cluster()
    cluster.missingBrokers = [1]
    cluster.seen(cluster.add())
    expect(cluster.lead()).toEqual([])
    cluster.do({ kind: 'set-broker-state', at: cluster.now, brokerId: 1, state: 'removing' })
    cluster.settle()
    expect(new Set(cluster.partitions.map(({ replicas }) => replicas.toSorted().join()))).toEqual(
      new Set(['2,3,4']),
    )
    expect(cluster.state.broker(4)!.state).toBe('active')
  })

  test('does not keep a broker that dies during the rebalance from being drained', () => {
    const cluster = new Cluster()
    cluster.seen(cluster.add())
    cluster.settle()
    cluster.do({
      kind: 'mark',
      at: cluster.now,
      marks: [{ type: 'broker', id: 1, status: 'dead', reason: 'silent' }],
    })
    cluster.settle()
    expect(cluster.partitions.flatMap(({ replicas }) => replicas)).not.toContain(1)
  })

  test('keeps its plan under a leader that starts from a snapshot', () => {
    const cluster = new Cluster()
    cluster.seen(cluster.add())
    cluster.lead()
    const again = MetadataState.fromJSON(JSON.parse(JSON.stringify(cluster.state)))
    expect(again.toJSON()).toEqual(cluster.state.toJSON())
    expect(again.plan).toEqual(cluster.plan)
  })
})

describe('a partition that was created while a broker was dead', () => {
  const die = (cluster: Cluster, id: number): void => {
    const mark = { type: 'broker', id, status: 'dead', reason: 'silent' } as const
    cluster.do({ kind: 'mark', at: cluster.now, marks: [mark] })
  }

  test('gets its missing replica when the broker returns', () => {
    const cluster = new Cluster()
    die(cluster, 3)
    cluster.do({ kind: 'add-partition', at: cluster.now, topic: 'orders' })
    const made = (): PartitionInfo => cluster.partitions.at(-1)!
    expect(made().replicas.toSorted()).toEqual([1, 2])
    expect(cluster.lead()).toEqual([])
    cluster.seen(3)
    expect(cluster.lead()).toContain('start-plan')
    expect(cluster.plan).toMatchObject({ reason: 'replicas-missing', state: 'running' })
    expect(cluster.plan.moves.map(({ groupId }) => groupId)).toEqual([made().groupId])
    cluster.settle()
    expect(cluster.plan.state).toBe('done')
    expect(made().replicas.toSorted()).toEqual([1, 2, 3])
    expect(cluster.lead()).toEqual([])
  })

  test('is not rescanned after mere activity reports', () => {
    const cluster = new Cluster()
    expect(cluster.lead()).toEqual([])
    const topics = jest.spyOn(cluster.state, 'topics')
    cluster.seen(1, 2, 3)
    expect(cluster.lead()).toEqual([])
    expect(topics).not.toHaveBeenCalled()
  })

  test('was not rebalanced at a feature level that lacked the reason', () => {
    const cluster = new Cluster([1, 2, 3], { ...DEFAULT_SETTINGS, featureLevel: 2 })
    die(cluster, 3)
    cluster.do({ kind: 'add-partition', at: cluster.now, topic: 'orders' })
    cluster.seen(3)
    const plan = { kind: 'start-plan', at: AT, reason: 'replicas-missing', ...LIMITS, moves: [] } as const
    expect(cluster.errorOf(plan)).toBe('UNSUPPORTED_VERSION')
  })
})

describe('a change of the replication factor', () => {
  const change = (replicationFactor: number) =>
    ({ kind: 'alter-topic', at: AT, topic: 'orders', replicationFactor }) as const
  const counts = (cluster: Cluster) => [...new Set(cluster.partitions.map(({ replicas }) => replicas.length))]
  const die = (cluster: Cluster, id: number) =>
    cluster.do({ kind: 'mark', at: AT, marks: [{ type: 'broker', id, status: 'dead', reason: 'silent' }] })

  test('adds replicas when it is raised, and removes them evenly when it is lowered', () => {
    const cluster = new Cluster([1, 2, 3, 4, 5])
    const told = cluster.tellFrom()
    cluster.do(change(5))
    expect(told()).toEqual(['topic-changed topic/orders: {"replicationFactor":5} [nobody]'])
    cluster.settle()
    expect(cluster.plan).toMatchObject({ reason: 'replicas-missing', state: 'done' })
    expect(counts(cluster)).toEqual([5])

    const leaders = cluster.partitions.map(({ replicas }) => replicas[0])
    cluster.do(change(2))
    cluster.settle()
    expect(cluster.plan).toMatchObject({ reason: 'replicas-surplus', state: 'done' })
    expect(counts(cluster)).toEqual([2])
    expect(cluster.partitions.map(({ replicas }) => replicas[0])).toEqual(leaders)
    const held = cluster.partitions.flatMap(({ replicas }) => replicas)
    expect(new Set(held).size).toBe(5)
  })

  test('applies to the delayed messages of the topic, and to partitions that are added later', () => {
    const cluster = new Cluster([1, 2, 3, 4, 5])
    cluster.do({ kind: 'create-schedule-log', at: AT, topic: 'orders', createsTopic: false })
    cluster.do(change(5))
    cluster.do({ kind: 'add-partition', at: AT, topic: 'orders' })
    expect(cluster.partitions.at(-1)!.replicas).toHaveLength(5)
    cluster.lead()
    const log = cluster.state.scheduleLog('orders')!
    expect(cluster.plan.moves.find(({ groupId }) => groupId === log.groupId)!.to).toHaveLength(5)
  })

  test('is rejected as a whole if it asks for more brokers than are alive, unless it is no increase', () => {
    const cluster = new Cluster()
    const before = cluster.state.topic('orders')
    expect(cluster.errorOf({ ...change(4), settings: { retentionMs: 5 } })).toBe('NOT_ENOUGH_BROKERS')
    expect(cluster.state.topic('orders')).toEqual(before)
    die(cluster, 3)
    expect(cluster.errorOf(change(3))).toBeUndefined()
  })

  test('keeps no replica on a dead broker, even if its replicas are not due to be rebuilt', () => {
    const cluster = new Cluster([1, 2, 3], { ...DEFAULT_SETTINGS, rebuildAfterMs: 3_600_000 })
    die(cluster, 1)
    cluster.do(change(1))
    cluster.settle()
    expect(new Set(cluster.partitions.map(({ replicas }) => replicas.join()))).toEqual(new Set(['2', '3']))
  })

  test('removes no more replicas once it is reverted', () => {
    const cluster = new Cluster()
    cluster.do(change(1))
    cluster.lead()
    cluster.do(change(3))
    cluster.settle()
    expect(cluster.plan).toMatchObject({ reason: 'replicas-surplus', state: 'cancelled' })
    expect(counts(cluster)).toEqual([3])
  })

  test('is not settled while the schedule log lacks replicas, or while a reverted change is in progress', () => {
    const cluster = new Cluster()
    const isSettled = () => isReplicationSettled(cluster.state, cluster.state.topic('orders')!)
    expect(isSettled()).toBe(true)
    cluster.do(change(1))
    cluster.lead()
    cluster.do(change(3))
    expect([counts(cluster), isSettled()]).toEqual([[3], false])
    cluster.settle()
    expect(isSettled()).toBe(true)

    die(cluster, 3)
    cluster.do({ kind: 'create-schedule-log', at: AT, topic: 'orders', createsTopic: false })
    expect([counts(cluster), isSettled()]).toEqual([[3], false])
  })

  test('needs feature level 5, because an older broker would ignore it', () => {
    const cluster = new Cluster([1, 2, 3], { ...DEFAULT_SETTINGS, featureLevel: 4 })
    expect(cluster.errorOf(change(1))).toBe('UNSUPPORTED_VERSION')
    const plan = { kind: 'start-plan', at: AT, reason: 'replicas-surplus', ...LIMITS, moves: [] } as const
    expect(cluster.errorOf(plan)).toBe('UNSUPPORTED_VERSION')
  })
})

describe("an earlier leader's fast clock", () => {
  test("delays neither the next plan nor a move's timeout", () => {
    const cluster = new Cluster([1, 2, 3, 4])
    const partition = cluster.partitions.find(({ replicas }) => !(replicas as readonly number[]).includes(4))!
    const { groupId, replicas } = partition
    const moves = [{ groupId, from: replicas, to: [4, ...replicas.slice(0, 2)], bytes: 0 }]
    cluster.now += 3_600_000
    cluster.do({ kind: 'start-plan', at: cluster.now, reason: 'asked-for', ...LIMITS, moves })
    cluster.lead()
    cluster.now = AT
    expect(cluster.lead()).toEqual(['step-plan'])
    expect(cluster.plan.moves[0]).toMatchObject({ state: 'undoing' })
    cluster.now += 3_600_000
    cluster.movesEnd()
    expect(cluster.plan).toMatchObject({ state: 'incomplete', endedAt: cluster.now })
    cluster.now = AT
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })
    expect(cluster.lead()).toContain('start-plan')
  })
})

describe('an automatic plan', () => {
  test('records the size of its moves, so that large ones do not time out early', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })
    const sizes = new Map(cluster.partitions.map(({ groupId }) => [groupId, 5_000_000]))
    const view = { now: AT, knowsTheDead: true, metadataMembers: [], by: 'broker 1', sizes }
    const plan = nextAction(cluster.state, view) as { readonly moves: readonly MoveOrder[] }
    const copying = plan.moves.filter(({ from, to }) => to.some((id) => !from.includes(id)))
    expect(copying.length).toBeGreaterThan(0)
    for (const { bytes } of copying) expect(bytes).toBe(5_000_000)
  })
})

describe('a leaving broker', () => {
  test('loses its replicas, then its vote, and is removed', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })
    cluster.settle()
    for (const { replicas } of cluster.partitions) {
      expect(replicas).not.toContain(1)
      expect(replicas).toHaveLength(3)
    }
    expect(cluster.state.broker(1)).toBeDefined()
    cluster.metadataMembers = [2, 3]
    expect(cluster.lead()).toEqual(['remove-broker'])
    expect(cluster.state.broker(1)).toBeUndefined()
    expect(cluster.state.healthCheck('broker', 1)).toBeUndefined()
    for (const { departing } of cluster.partitions) expect(departing).toEqual([])
  })

  test('is rejected if a partition would lose a replica, unless it is evicted', () => {
    const cluster = new Cluster()
    const before = cluster.state.broker(1)
    expect(cluster.errorOf({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })).toBe(
      'NOT_ENOUGH_BROKERS',
    )
    expect(cluster.state.broker(1)).toBe(before)
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'evicted' })
    cluster.settle()
    for (const { replicas } of cluster.partitions) expect([...replicas].sort()).toEqual([2, 3])
  })

  test('is rejected if it is the last broker', () => {
    const cluster = new Cluster([1, 2], { ...DEFAULT_SETTINGS, replicationFactor: 1 })
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })
    for (const state of ['removing', 'evicted'] as const)
      expect(cluster.errorOf({ kind: 'set-broker-state', at: AT, brokerId: 2, state })).toBe('LAST_BROKER')
    expect(cluster.errorOf({ kind: 'set-broker-state', at: AT, brokerId: 9, state: 'removing' })).toBe(
      'BROKER_NOT_FOUND',
    )
  })

  test('is not removed while it has replicas', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    expect(cluster.errorOf({ kind: 'remove-broker', at: AT, brokerId: 1 })).toBe('BROKER_IN_USE')
    expect(cluster.state.broker(1)).toBeDefined()
  })

  test('can be reactivated, which rolls back the moves in progress', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'removing' })
    cluster.lead()
    const before = cluster.plan.moves.map(({ from }) => from)
    cluster.do({ kind: 'set-broker-state', at: AT, brokerId: 1, state: 'active' })
    expect(cluster.lead()).toEqual(['cancel-plan', 'step-plan'])
    cluster.settle()
    expect(cluster.plan.state).toBe('cancelled')
    expect(
      cluster.plan.moves.map(({ groupId }) => cluster.state.partitionByGroup(groupId)!.replicas),
    ).toEqual(before)
  })
})

describe('a broker that stays dead', () => {
  const dead = (cluster: Cluster, status: 'dead' | 'alive' = 'dead'): unknown =>
    cluster.do({ kind: 'mark', at: AT, marks: [{ type: 'broker', id: 1, status, reason: 'silent' }] })

  test('has its replicas rebuilt elsewhere, once the leader can know', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    dead(cluster)
    expect(cluster.lead(false)).toEqual([])
    cluster.settle()
    expect(cluster.plan).toMatchObject({ reason: 'broker-dead', brokerId: 1, state: 'done' })
    for (const { replicas } of cluster.partitions) expect(replicas).not.toContain(1)
    expect(cluster.state.broker(1)).toBeDefined()
  })

  test('keeps its replicas until they are due to be rebuilt, other plans included', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    cluster.do({ kind: 'change-settings', at: AT, deadAfterMs: {}, rebuildAfterMs: 60_000 })
    dead(cluster)
    cluster.now = AT + 59_999
    expect(cluster.lead()).toEqual([])
    cluster.do({ kind: 'set-broker-state', at: cluster.now, brokerId: 4, state: 'evicted' })
    cluster.lead()
    expect(cluster.plan.reason).toBe('broker-removed')
    for (const { from, to } of cluster.plan.moves)
      expect(to.includes(1 as never)).toBe(from.includes(1 as never))
    const late = new Cluster([1, 2, 3, 4])
    late.do({ kind: 'change-settings', at: AT, deadAfterMs: {}, rebuildAfterMs: 60_000 })
    dead(late)
    late.now = AT + 60_000
    expect(late.lead()).toEqual(['start-plan', 'step-plan'])
    expect(late.plan).toMatchObject({ reason: 'broker-dead', brokerId: 1 })
  })

  test('that returns ends the rebuilding', () => {
    const cluster = new Cluster([1, 2, 3, 4])
    dead(cluster)
    cluster.lead()
    dead(cluster, 'alive')
    expect(cluster.lead()).toEqual(['cancel-plan', 'step-plan'])
    cluster.settle()
    expect(cluster.plan.state).toBe('cancelled')
  })

  test('keeps its replicas if no other broker can take them', () => {
    const cluster = new Cluster()
    dead(cluster)
    expect(cluster.lead()).toEqual([])
  })
})

const withFour = (): Cluster => new Cluster([1, 2, 3, 4], { ...DEFAULT_SETTINGS, replicationFactor: 3 })

describe('a plan', () => {
  const target = (cluster: Cluster): readonly PartitionInfo[] => cluster.partitions
  const start = (cluster: Cluster): MetadataCommand => ({
    kind: 'start-plan',
    at: cluster.now,
    reason: 'asked-for',
    ...LIMITS,
    moves: target(cluster).map(({ groupId, replicas }) => ({
      groupId,
      from: replicas,
      to: [4, ...replicas.slice(0, 2)],
      bytes: 0,
    })),
  })

  test('runs a few moves at a time, and excludes other plans', () => {
    const cluster = withFour()
    const stay = cluster.partitions.filter(({ replicas }) => !(replicas as readonly number[]).includes(4))
    expect(stay.length).toBeGreaterThan(0)
    const command = start(cluster) as Extract<MetadataCommand, { kind: 'start-plan' }>
    const moves = command.moves.filter(({ from }) => !from.includes(4))
    cluster.do({ ...command, movesAtOnce: 1, moves })
    expect(cluster.errorOf({ ...command, moves })).toBe('PLAN_RUNNING')
    cluster.lead()
    expect(cluster.states()).toEqual({
      moving: 1,
      ...(moves.length > 1 ? { waiting: moves.length - 1 } : {}),
    })
    cluster.settle()
    expect(cluster.states()).toEqual({ done: moves.length })
  })

  test('rolls back a move that times out, and abandons a rollback that times out', () => {
    const cluster = withFour()
    const [partition] = cluster.partitions.filter(
      ({ replicas }) => !(replicas as readonly number[]).includes(4),
    )
    const { groupId, replicas } = partition!
    const moves = [{ groupId, from: replicas, to: [4, ...replicas.slice(0, 2)], bytes: 0 }]
    cluster.do({ kind: 'start-plan', at: cluster.now, reason: 'asked-for', ...LIMITS, moves })
    cluster.lead()
    cluster.now += 1001
    expect(cluster.lead()).toEqual(['step-plan'])
    expect(cluster.plan.moves[0]).toMatchObject({ state: 'undoing', reason: 'took too long' })
    expect(cluster.state.partitionByGroup(groupId)!.move!.target).toEqual(replicas)
    const stuck = MetadataState.fromJSON(JSON.parse(JSON.stringify(cluster.state)))
    cluster.movesEnd()
    expect(cluster.plan).toMatchObject({ state: 'incomplete', moves: [{ state: 'undone' }] })
    const action = nextAction(stuck, {
      now: cluster.now + 1001,
      knowsTheDead: true,
      metadataMembers: [],
      by: 'broker 1',
    })!
    stuck.apply(stuck.version + 1, action)
    expect(stuck.plan).toMatchObject({ state: 'incomplete', moves: [{ state: 'failed' }] })
  })

  test('skips partitions that have changed since planning', () => {
    const cluster = withFour()
    const [first] = cluster.partitions
    const moves = [
      { groupId: first!.groupId, from: [...first!.replicas].reverse(), to: first!.replicas, bytes: 0 },
      { groupId: 999, from: [1], to: [2], bytes: 0 },
    ]
    cluster.do({ kind: 'start-plan', at: cluster.now, reason: 'asked-for', ...LIMITS, moves })
    cluster.lead()
    expect(cluster.plan).toMatchObject({
      state: 'incomplete',
      moves: [
        { state: 'skipped', reason: 'its replicas were changed meanwhile' },
        { state: 'skipped', reason: 'the partition is gone' },
      ],
    })
  })

  test('ends the moves of partitions that are deleted at once', () => {
    const cluster = withFour()
    const told = cluster.tellFrom()
    const moves = cluster.partitions
      .filter(({ replicas }) => !(replicas as readonly number[]).includes(4))
      .map(({ groupId, replicas }) => ({
        groupId,
        from: replicas,
        to: [4, ...replicas.slice(0, 2)],
        bytes: 0,
      }))
    const limits = { ...LIMITS, movesAtOnce: moves.length - 1 }
    cluster.do({ kind: 'start-plan', at: cluster.now, reason: 'asked-for', ...limits, moves })
    cluster.lead()
    const name = cluster.state.partitionByGroup(moves[0]!.groupId)!.name
    cluster.do({ kind: 'delete-topic', at: cluster.now, topic: 'orders' })
    expect(cluster.states()).toEqual({ failed: moves.length - 1, skipped: 1 })
    expect(cluster.plan).toMatchObject({ state: 'incomplete', endedAt: cluster.now })
    expect(told()).toContain(`move-failed partition/${name}: plan 1: the partition is gone [nobody]`)
    expect(told().at(-1)).toMatch(/^plan-ended plan\/1: incomplete/)
  })

  test('is cancelled once, by its id', () => {
    const cluster = withFour()
    expect(cluster.errorOf({ kind: 'cancel-plan', at: AT, planId: 1 })).toBe('PLAN_NOT_FOUND')
    cluster.do(start(cluster))
    expect(cluster.errorOf({ kind: 'cancel-plan', at: AT, planId: 2 })).toBe('PLAN_NOT_FOUND')
    cluster.do({ kind: 'cancel-plan', at: AT, planId: 1 })
    expect(cluster.plan.state).toBe('cancelled')
    expect(cluster.errorOf({ kind: 'cancel-plan', at: AT, planId: 1 })).toBe('PLAN_NOT_FOUND')
  })

  test('without moves ends immediately', () => {
    const cluster = new Cluster()
    cluster.do({ kind: 'start-plan', at: AT, reason: 'asked-for', ...LIMITS, moves: [] })
    expect(cluster.plan.state).toBe('done')
  })
})

describe('the audit trail', () => {
  const moveOf = (cluster: Cluster, number = 0): MoveOrder => {
    const { groupId, replicas } = cluster.partitions.filter(
      ({ replicas: its }) => !(its as readonly number[]).includes(4),
    )[number]!
    return { groupId, from: replicas, to: [4, ...replicas.slice(0, 2)], bytes: 0 }
  }
  const plan = (cluster: Cluster, moves: readonly MoveOrder[]): MetadataCommand => ({
    kind: 'start-plan',
    at: cluster.now,
    reason: 'asked-for',
    ...LIMITS,
    moves,
    by: 'request 1',
  })
  const nameOf = (cluster: Cluster, { groupId }: MoveOrder): string =>
    `partition/${cluster.state.partitionByGroup(groupId)!.name}`

  test('records a plan, its moves and its end, each with its requester', () => {
    const cluster = withFour()
    const told = cluster.tellFrom()
    const move = moveOf(cluster)
    cluster.do(plan(cluster, [move]))
    cluster.lead()
    cluster.movesEnd()
    cluster.do({ kind: 'replica-dropped', at: cluster.now, groupId: move.groupId, brokerId: move.from[2]! })
    const name = nameOf(cluster, move)
    expect(told()).toEqual([
      `plan-started plan/1: asked-for: 1 moves, ${LIMITS.movesAtOnce} at once [request 1]`,
      `move-started ${name}: plan 1: from ${move.from.join(', ')} to ${move.to.join(', ')} [broker 1]`,
      `replicas-moved ${name}: replicas are ${move.to.join(', ')} [nobody]`,
      'plan-ended plan/1: done: 1 done [nobody]',
      `replica-dropped ${name}: nothing is left of it on broker ${move.from[2]!} [nobody]`,
    ])
  })

  test('records why moves were rolled back, abandoned or skipped', () => {
    const cluster = withFour()
    const told = cluster.tellFrom()
    const moves = [moveOf(cluster, 0), moveOf(cluster, 1), { groupId: 999, from: [1], to: [2], bytes: 0 }]
    cluster.do(plan(cluster, moves))
    cluster.lead()
    cluster.now += 1001
    cluster.lead()
    const [{ groupId }] = moves as [MoveOrder]
    const { moveId } = cluster.state.partitionByGroup(groupId)!
    cluster.do({ kind: 'move-done', at: cluster.now, groupId, moveId })
    cluster.now += 1001
    cluster.lead()
    const [first, second] = [nameOf(cluster, moves[0]!), nameOf(cluster, moves[1]!)]
    expect(told().filter((text) => !text.startsWith('move-started'))).toEqual([
      `plan-started plan/1: asked-for: 3 moves, ${LIMITS.movesAtOnce} at once [request 1]`,
      `move-undoing ${first}: plan 1: took too long [broker 1]`,
      `move-undoing ${second}: plan 1: took too long [broker 1]`,
      `move-undone ${first}: replicas are ${moves[0]!.from.join(', ')} [nobody]`,
      `move-failed ${second}: plan 1: could not be undone in time [broker 1]`,
      'move-skipped group/999: plan 1: the partition is gone [broker 1]',
      'plan-ended plan/1: incomplete: 1 undone, 1 failed, 1 skipped [broker 1]',
    ])
  })

  test('records who cancelled a plan, and its outcome', () => {
    const cluster = withFour()
    const told = cluster.tellFrom()
    const moves = [moveOf(cluster)]
    cluster.do(plan(cluster, moves))
    cluster.do({ kind: 'cancel-plan', at: cluster.now, planId: 1, by: 'request 2' })
    expect(told().slice(1)).toEqual([
      'plan-cancelled plan/1: asked for [request 2]',
      'plan-ended plan/1: cancelled: 1 waiting [request 2]',
    ])
  })

  test('retains moves separately, so that they evict no other events', () => {
    const cluster = withFour()
    const { groupId, replicas } = cluster.partitions[0]!
    for (let i = 0; i < 2100; i++)
      cluster.do({
        kind: 'move-replicas',
        at: cluster.now,
        groupId,
        target: i % 2 === 0 ? [...replicas].reverse() : replicas,
      })
    const kinds = cluster.state.auditEvents().map(({ kind }) => kind)
    expect(kinds[0]).toBe('cluster-founded')
    expect(kinds.filter((kind) => kind === 'replicas-moved')).toHaveLength(2000)
    const ids = cluster.state.auditEvents().map(({ id }) => id)
    expect(ids).toEqual(ids.toSorted((a, b) => a - b))
  })
})
