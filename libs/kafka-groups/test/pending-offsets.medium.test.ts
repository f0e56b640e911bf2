import assert from 'node:assert/strict'
import { beforeEach, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import {
  ANONYMOUS,
  type CommittedOffset,
  GROUP_LIMITS,
  type GroupTable,
  type MemberClaim,
} from '../src/index.js'
import { SimulatedCoordinator } from './simulated-coordinator.js'

type Transaction = Parameters<GroupTable['transactions']['begin']>[1]

const GROUP = 'billing'
const NO_MEMBER: MemberClaim = { memberId: '', instanceId: null, generation: -1 }

let coordinator: SimulatedCoordinator
beforeEach(() => {
  coordinator = new SimulatedCoordinator()
})

function transaction(producer: number, number = 1): Transaction {
  return {
    transactionalId: 'app',
    producerId: BigInt(producer),
    epoch: 0,
    number,
    startedAt: 1,
    timeoutMs: 1000,
  }
}

function at(offset: number, partition = 0): CommittedOffset {
  return { topicId: 'id', topic: 'orders', partition, offset, leaderEpoch: -1, metadata: '' }
}

const first = transaction(1)
const begin = (start: Transaction): number => coordinator.table.transactions.begin(GROUP, start)
const end = (ref: Transaction, outcome: 'commit' | 'abort'): void =>
  coordinator.table.transactions.end(GROUP, ref, outcome)
const committed = (partition = 0): number | undefined =>
  coordinator.table.stored.offset(GROUP, at(0, partition))?.offset

function send(
  producer: Transaction,
  offset = at(5),
  { claim = NO_MEMBER, principal = ANONYMOUS } = {},
): number {
  return coordinator.table.transactions.commit(GROUP, { producer, claim, offsets: [offset], principal })[0]!
}

function reload(): void {
  coordinator.commit(Infinity)
  coordinator.rewrite()
  coordinator.commit(Infinity)
  coordinator.failOver(0)
}

function advance(ms: number): void {
  coordinator.now += ms
  coordinator.table.tick()
}

test('only a pending offset creates a group, and an abort removes it', () => {
  begin(first)
  reload()
  expect(coordinator.table.names()).toEqual([])
  expect(coordinator.table.transactions.open()).toEqual([{ ...first, group: GROUP }])
  send(first, at(5), { principal: { ...ANONYMOUS, id: 'key:1' } })
  reload()
  expect(coordinator.table.shares.ownership(GROUP)).toEqual({ owners: ['key:1'], topic: 'orders' })
  end(first, 'abort')
  expect(coordinator.table.names()).toEqual([])
  expect(coordinator.table.shares.peakLoad).toEqual({ groupCount: 0, sizeBytes: 0 })
})

test('only the owner of an open transaction can send offsets', () => {
  const owner = { principal: { ...ANONYMOUS, id: 'key:1' } }
  expect(send(first)).toBe(ErrorCode.INVALID_TXN_STATE)
  begin({ ...first, principal: 'key:1' })
  expect(send(first)).toBe(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
  expect(send({ ...first, transactionalId: 'other' }, at(5), owner)).toBe(
    ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  )
  expect(send(first, { ...at(5), metadata: 'x'.repeat(5000) }, owner)).toBe(
    ErrorCode.OFFSET_METADATA_TOO_LARGE,
  )
  expect(send(first, at(5), owner)).toBe(ErrorCode.NONE)
  end({ ...first, epoch: 1 }, 'abort')
  reload()
  expect(send(first, at(5), owner)).toBe(ErrorCode.INVALID_PRODUCER_EPOCH)
  expect(begin(first)).toBe(ErrorCode.INVALID_TXN_STATE)
  expect(committed()).toBeUndefined()
})

test('a named member needs the current generation, but may send offsets before it has synced', () => {
  const member = {
    memberId: '',
    instanceId: 'one',
    clientId: 'app',
    clientHost: '127.0.0.1',
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 5000,
    topics: ['orders'],
    protocols: [{ name: 'range', metadata: '' }],
  }
  let claim = NO_MEMBER
  const request = { member, protocolType: 'consumer', canRetryWithId: false, canSkipAssignment: false }
  coordinator.table.join(
    GROUP,
    request,
    ({ memberId, generation }) => (claim = { memberId, generation, instanceId: 'one' }),
  )
  advance(GROUP_LIMITS.initialRebalanceDelayMs)
  begin(first)
  const sendAs = (fields: Partial<MemberClaim>): number =>
    send(first, at(5), { claim: { ...claim, ...fields } })
  expect(sendAs({ generation: 0 })).toBe(ErrorCode.ILLEGAL_GENERATION)
  expect(sendAs({ memberId: 'old' })).toBe(ErrorCode.FENCED_INSTANCE_ID)
  expect(sendAs({ memberId: 'old', instanceId: null })).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  expect(coordinator.table.stored.pending.offsets(GROUP)).toEqual([])
  expect([sendAs({}), sendAs(NO_MEMBER)]).toEqual([ErrorCode.NONE, ErrorCode.NONE])
})

test('a group with a pending offset is neither evicted nor expired, and commits in a full coordinator', () => {
  coordinator = new SimulatedCoordinator({ groupsMax: 1, stateBytesMax: 200, offsetsRetentionMs: 1000 })
  coordinator.table.offsets.commit(GROUP, NO_MEMBER, [at(1)])
  begin(first)
  begin(transaction(2))
  expect(send(first)).toBe(ErrorCode.NONE)
  expect([send(first, at(5, 1)), send(transaction(2))]).toEqual(
    Array(2).fill(ErrorCode.INVALID_COMMIT_OFFSET_SIZE),
  )
  advance(2 * GROUP_LIMITS.inUseMs)
  expect(coordinator.table.offsets.commit('other', NO_MEMBER, [at(1)])).toEqual([
    ErrorCode.INVALID_COMMIT_OFFSET_SIZE,
  ])
  expect(committed()).toBe(1)
  end(first, 'commit')
  expect(committed()).toBe(5)
  advance(1000)
  expect(coordinator.table.names()).toEqual([])
})

test.each<[string, (table: GroupTable) => unknown, number | undefined]>([
  ['a seek', (table) => table.offsets.move(GROUP, [at(2)]), 2],
  ['an inherited offset', (table) => table.offsets.seed(GROUP, [at(2)]), 5],
  ['deleting the group', (table) => table.deleteGroup(GROUP), undefined],
  ['deleting the offset', (table) => table.offsets.delete(GROUP, [at(0)]), undefined],
  ['deleting the topic', (table) => table.offsets.dropTopics(() => true), undefined],
  ["deleting another topic's offsets", (table) => table.deleteTopic(GROUP, 'other'), 5],
])('%s during a transaction leaves the expected offset', (_name, change, expected) => {
  begin(first)
  send(first)
  change(coordinator.table)
  coordinator.failOver(Infinity)
  end(first, 'commit')
  expect(committed()).toBe(expected)
})

test('open transactions are bounded per principal, and ended ones are evicted', () => {
  coordinator = new SimulatedCoordinator({ openTransactionsMax: 2 })
  begin(first)
  for (let producer = 2; producer < 1500; producer++) {
    assert.equal(begin(transaction(producer)), ErrorCode.NONE)
    end(transaction(producer), 'commit')
  }
  begin(transaction(2, 2))
  reload()
  expect(coordinator.table.stored.recordsOf(GROUP)).toHaveLength(1002)
  expect(begin(transaction(0))).toBe(ErrorCode.POLICY_VIOLATION)
  expect([begin(first), begin({ ...transaction(0), principal: 'key:1' })]).toEqual([
    ErrorCode.NONE,
    ErrorCode.NONE,
  ])
})

test("a late begin is rejected after another key's churn and a failover", () => {
  const run = (producer: number, principal: string): void => {
    assert.equal(begin({ ...transaction(producer), principal }), ErrorCode.NONE)
    end(transaction(producer), 'commit')
  }
  run(1, 'key:own')
  for (let producer = 3; producer < 1100; producer++) run(producer, 'key:other')
  reload()
  run(2, 'key:own')
  expect(coordinator.table.stored.recordsOf(GROUP)).toHaveLength(1000)
  expect(begin(first)).toBe(ErrorCode.INVALID_TXN_STATE)
})

test.each(Array.from({ length: 25 }, (_, i) => i + 1))(
  'of the committed offsets, the one that was sent last wins through crashes, late steps and rewrites, seed %i',
  (seed) => {
    const random = new SeededRandom(seed)
    // Each offset is the number of its round, so the highest one was sent last.
    const expected = [0, 0]
    const open = new Map<number, { readonly start: Transaction; readonly offsets: number[] }>()
    const steps: (() => unknown)[] = []
    const withCrash = (request: () => unknown): (() => unknown) => {
      request()
      if (random.below(3) === 0) {
        if (random.below(2) === 0) coordinator.rewrite()
        coordinator.failOver(random.below(6))
        request()
      }
      // The request's records follow the new log start, but precede the copy.
      if (random.below(3) === 0) coordinator.rewrite()
      coordinator.commit(Infinity)
      return request
    }
    for (let round = 1; round <= 200; round++) {
      const [producer, partition, choice] = [random.below(3), random.below(2), random.below(8)]
      const current = open.get(producer)
      if (current === undefined) {
        const start = transaction(producer, round)
        open.set(producer, { start, offsets: [0, 0] })
        steps.push(withCrash(() => begin(start)))
      } else if (choice < 3) {
        withCrash(() => assert.equal(send(current.start, at(round, partition)), ErrorCode.NONE))
        current.offsets[partition] = round
      } else if (choice < 6) {
        const outcome = choice === 3 ? 'abort' : 'commit'
        steps.push(withCrash(() => end(current.start, outcome)))
        if (outcome === 'commit')
          for (const i of [0, 1]) expected[i] = Math.max(expected[i]!, current.offsets[i]!)
        open.delete(producer)
      } else if (choice === 6) {
        withCrash(() => coordinator.table.offsets.commit(GROUP, NO_MEMBER, [at(round, partition)]))
        expected[partition] = round
      } else withCrash(steps[random.below(steps.length)]!)
      const { stored, transactions } = coordinator.table
      const pending = [...open.values()].flatMap(({ offsets }) =>
        offsets.filter((one, i) => one > expected[i]!),
      )
      assert.deepEqual([committed(0) ?? 0, committed(1) ?? 0], expected)
      assert.deepEqual(new Set(stored.pending.offsets(GROUP).map(({ offset }) => offset)), new Set(pending))
      assert.equal(transactions.open().length, open.size)
    }
    const { sizeBytes } = coordinator.table.stored
    reload()
    expect(coordinator.table.stored.sizeBytes).toBe(sizeBytes)
  },
)
