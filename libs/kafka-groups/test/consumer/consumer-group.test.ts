import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { ErrorCode } from '@sluice/kafka-protocol'
import { type ConsumerHeartbeat, GROUP_LIMITS, type GroupLimits } from '../../src/index.js'
import type { TableEnvironment } from '../../src/table-environment.js'
import { SimulatedCoordinator } from '../simulated-coordinator.js'

const CLIENT = { instanceId: null, clientId: 'test', clientHost: '127.0.0.1' }
const REBALANCE_MS = 10_000

let coordinator: SimulatedCoordinator
function start(limits: Partial<GroupLimits> = {}, environment: Partial<TableEnvironment> = {}): void {
  coordinator = new SimulatedCoordinator(limits, {
    topicIdOf: (name) => name,
    partitionCountOf: () => 2,
    ...environment,
  })
}
beforeEach(() => start())
afterEach(() => coordinator.table.checkConsistency())

const of = (...partitions: number[]) => [{ topicId: 't', partitions }]
const beat = (memberId: string, epoch: number, fields: Partial<ConsumerHeartbeat> = {}) =>
  coordinator.table.consumerHeartbeat('g', {
    ...CLIENT,
    memberId,
    epoch,
    changes: {},
    owned: null,
    ...fields,
  })
const join = (memberId: string, instanceId: string | null = null, namedTopics = ['t']) =>
  beat(memberId, 0, { instanceId, owned: [], changes: { namedTopics, rebalanceTimeoutMs: REBALANCE_MS } })
const offsetsIn = (partition: number) => [
  { topicId: 't', topic: 't', partition, offset: 1, leaderEpoch: -1, metadata: '' },
]
const commit = (memberId: string, generation: number, partition: number) =>
  coordinator.table.offsets.commit('g', { memberId, generation, instanceId: null }, offsetsIn(partition))[0]

function pass(ms: number): void {
  coordinator.now += ms
  coordinator.table.tick()
}

function reload(): void {
  coordinator.commit(Infinity)
  coordinator.rewrite()
  coordinator.commit(Infinity)
  coordinator.failOver(0)
}

/** Leaves `a` at epoch 3, where it must revoke partition 1, and `b` at epoch 2. */
function startRevocation(): void {
  expect(join('a')).toMatchObject({ memberEpoch: 1, assignment: of(0, 1) })
  expect(join('b')).toMatchObject({ memberEpoch: 2, assignment: [] })
  expect(beat('a', 1)).toMatchObject({ memberEpoch: 3, assignment: of(0) })
}

test('a partition moves only after its owner confirms with the epoch of the revocation', () => {
  startRevocation()
  reload()
  expect(beat('a', 1, { owned: [] })).toMatchObject({ memberEpoch: 3, assignment: of(0) })
  beat('a', 3)
  beat('a', 3, { owned: of(0, 1) })
  expect(beat('b', 2)).toEqual({ errorCode: 0, memberId: 'b', memberEpoch: 2, heartbeatIntervalMs: 500 })
  beat('a', 3, { owned: of(0) })
  expect(beat('b', 2)).toMatchObject({ assignment: of(1), heartbeatIntervalMs: 5000 })
  expect(beat('a', 1).errorCode).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
})

test('a member that never started a partition need not report that twice', () => {
  join('a')
  join('b')
  beat('a', 1, { owned: [] })
  beat('a', 3)
  expect(beat('b', 2).assignment).toEqual(of(1))
})

test('a member that does not revoke within its rebalance timeout is fenced', () => {
  startRevocation()
  pass(REBALANCE_MS - 1)
  expect(beat('a', 3).errorCode).toBe(0)
  pass(1)
  expect([beat('a', 3).errorCode, commit('a', 3, 0)]).toEqual([
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.UNKNOWN_MEMBER_ID,
  ])
  expect(beat('b', 2).assignment).toEqual(of(0, 1))
})

test('an older epoch commits only partitions that the member has owned ever since, also in a transaction', () => {
  startRevocation()
  expect(commit('a', 1, 1)).toBe(0)
  beat('a', 3, { owned: of(0) })
  beat('b', -1)
  expect(beat('a', 4)).toMatchObject({ memberEpoch: 5, assignment: of(0, 1) })
  reload()
  const { STALE_MEMBER_EPOCH: stale, UNKNOWN_MEMBER_ID: unknown } = ErrorCode
  expect([
    commit('a', 1, 0),
    commit('a', 1, 1),
    commit('a', 5, 1),
    commit('a', 6, 0),
    commit('', -1, 0),
  ]).toEqual([0, stale, 0, stale, unknown])

  const { transactions } = coordinator.table
  const producer = { transactionalId: 'p', producerId: 1n, epoch: 0 }
  transactions.begin('g', { ...producer, number: 1, startedAt: 0, timeoutMs: 1000 })
  const send = (memberId: string, partition: number) =>
    transactions.commit('g', {
      producer,
      claim: { memberId, instanceId: null, generation: 2 },
      offsets: offsetsIn(partition),
    })[0]
  expect([send('a', 0), send('a', 1), send('b', 1)]).toEqual([0, ErrorCode.ILLEGAL_GENERATION, unknown])
})

test('a static member keeps its partitions over a restart, until its session expires', () => {
  join('a', 'host')
  join('b')
  beat('a', 1)
  expect(join('twin', 'host').errorCode).toBe(ErrorCode.UNRELEASED_INSTANCE_ID)
  beat('a', -2, { instanceId: 'host' })
  reload()
  expect(commit('a', 3, 0)).toBe(ErrorCode.STALE_MEMBER_EPOCH)
  expect(beat('b', 2)).toMatchObject({ memberEpoch: 4, assignment: of(1) })
  expect(join('next', 'host').assignment).toEqual(of(0))
  expect(beat('a', -2, { instanceId: 'host' }).errorCode).toBe(ErrorCode.FENCED_INSTANCE_ID)
  beat('next', -2, { instanceId: 'host' })
  pass(GROUP_LIMITS.consumerSessionTimeoutMs - 1)
  expect(beat('b', 4).memberEpoch).toBe(4)
  pass(1)
  expect(beat('b', 4).assignment).toEqual(of(0, 1))
})

test('an administrator removes a static member by its instance id', () => {
  join('a', 'host')
  const names = [null, 'host'].map((instanceId) => ({ memberId: '', instanceId }))
  expect(coordinator.table.leave('g', names)).toEqual([ErrorCode.UNKNOWN_MEMBER_ID, 0])
  expect(join('next', 'host').assignment).toEqual(of(0, 1))
})

test('members keep their sessions while the log is full, and nothing is stored', () => {
  startRevocation()
  const records = coordinator.table.stored.recordsOf('g')
  const isReadOnly = true
  expect(beat('a', 3, { isReadOnly, owned: of(0) })).toMatchObject({ errorCode: 0, memberEpoch: 3 })
  for (const epoch of [0, -1, 2])
    expect(beat('b', epoch, { isReadOnly, changes: { namedTopics: [] } }).errorCode).toBe(
      ErrorCode.COORDINATOR_NOT_AVAILABLE,
    )
  expect(coordinator.table.stored.recordsOf('g')).toEqual(records)
  expect(beat('a', 3).memberEpoch).toBe(4)
})

test('a subscription holds a work queue, also after the member has left', () => {
  start({}, { queueIdOf: (name) => name })
  join('a', null, [])
  beat('a', 1, { changes: { pattern: 't.*', matchedTopics: ['t'] } })
  beat('a', -1)
  reload()
  expect(coordinator.table.lowestOffsets(offsetsIn(1))).toEqual([{ group: 'g', offset: 0 }])
})

test.each([{ membersMax: 1 }, { memberTopicsMax: 1 }, { groupBytesMax: 500 }, { stateBytesMax: 2000 }])(
  'a join beyond %j changes nothing',
  (limit) => {
    start(limit)
    expect(join('a').errorCode).toBe(0)
    const before = coordinator.table.describe('g')
    expect(join('b', null, ['u', 'v']).errorCode).toBe(ErrorCode.GROUP_MAX_SIZE_REACHED)
    expect(coordinator.table.describe('g')).toEqual(before)
  },
)

test('a full group survives a reload, and leaves nothing behind when its members expire', () => {
  for (let i = 0; i < GROUP_LIMITS.membersMax; i++) join(`m${i}`)
  const { peakLoad } = coordinator.table.shares
  reload()
  expect(coordinator.table.shares.peakLoad).toEqual(peakLoad)
  expect(join('late').errorCode).toBe(ErrorCode.GROUP_MAX_SIZE_REACHED)
  pass(GROUP_LIMITS.consumerSessionTimeoutMs)
  pass(GROUP_LIMITS.emptyRetentionMs)
  expect([coordinator.table.names(), coordinator.table.stored.sizeBytes]).toEqual([[], 0])
})
