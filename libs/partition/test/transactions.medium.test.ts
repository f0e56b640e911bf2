import assert from 'node:assert/strict'
import { beforeEach, describe, expect, test } from '@jest/globals'
import { BrokerError, encodeRecordBatch, readBatchHeader, stampBatch, toOffset } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import {
  ABORTED_RANGES_MAX,
  ABORTED_RANGES_RESERVE,
  type AbortedRange,
  abortOpenTransactions,
  batchOf,
  decodePartitionCommand,
  encodeAppend,
  encodeRemoveAborts,
  encodeTransactionStep,
  encodeTrim,
  ENDED_TRANSACTIONS_MAX,
  LeaderProjection,
  OPEN_TRANSACTIONS_MAX,
  PartitionState,
  peakOpenLoad,
  REMEMBERED_PRODUCERS_MAX,
  type TransactionRow,
  type TransactionsSnapshot,
  type TransactionStart,
  type TransactionStep,
} from '@sluice/partition'

const OWNER = { transactionalId: 'app', principal: 'key:1' }
const PLAIN = { transactionalId: undefined }

let state: PartitionState
let leader: LeaderProjection
let unapplied: Uint8Array[]
let database: {
  producers: Map<bigint, TransactionRow>
  aborted: AbortedRange[]
  droppedEnd: number
  held?: number | undefined
}

beforeEach(() => {
  database = { producers: new Map(), aborted: [], droppedEnd: 0 }
  lead(new PartitionState())
})

function lead(next: PartitionState): void {
  state = next
  leader = new LeaderProjection(state)
  unapplied = []
}

function transaction(producer: number, number = 1, epoch = 0): TransactionStart {
  return { ...OWNER, producerId: BigInt(producer), epoch, number, startedAt: 5, timeoutMs: 1000 }
}

const propose = (entry: Uint8Array): number => state.appliedIndex + unapplied.push(entry)

/** Returns the step's log index. */
function step(kind: TransactionStep['kind'], target: TransactionStart): number {
  const proposed = { kind, transaction: target }
  const index = propose(encodeTransactionStep(proposed))
  leader.transactions.stepped(index, proposed, leader.nextOffset)
  return index
}

/** Returns the plan's kind, or the reason for a rejection. */
function produce({ producerId, epoch }: TransactionStart, baseSequence: number, writer: object = {}): string {
  const records = [{ timestamp: 1, key: null, value: null, headers: [] }]
  const entry = encodeAppend(encodeRecordBatch({ records, producerId, producerEpoch: epoch, baseSequence }))
  const header = readBatchHeader(batchOf(entry))
  const plan = leader.planAppend(header, { firstSequence: undefined, ...OWNER, ...writer })
  if (plan.kind === 'append') {
    stampBatch(batchOf(entry), toOffset(plan.baseOffset), 1)
    leader.appended(propose(entry), header, plan.baseOffset)
  }
  return plan.kind === 'rejected' ? plan.fault : plan.kind
}

function trim(logStart: number): void {
  leader.trimmed(propose(encodeTrim(logStart)), logStart)
}

function apply(count = Infinity): void {
  for (const entry of unapplied.splice(0, count)) state.apply(state.appliedIndex + 1, 1, entry)
  leader.appliedTo(state.appliedIndex)
}

/** Returns the stored rows in reverse, because a database promises no order. */
function flush(): TransactionsSnapshot {
  const delta = state.drain({ groupId: 2, topic: 'a', number: 1 })?.transactions
  if (delta !== undefined) {
    for (const row of delta.changed) database.producers.set(row.producerId, row)
    for (const id of delta.removed) database.producers.delete(id)
    database.aborted = [
      ...database.aborted.filter(({ lastOffset }) => lastOffset >= delta.droppedEnd),
      ...delta.aborted,
    ]
    database.droppedEnd = delta.droppedEnd
    database.held = delta.firstOpenOffset
  }
  const { producers, aborted, droppedEnd, held = state.nextOffset } = database
  assert.equal(held, state.stableOffset)
  assert.equal(aborted.length, state.transactions?.abortedCount ?? 0)
  return { producers: [...producers.values()].reverse(), aborted: aborted.toReversed(), droppedEnd }
}

function restart(): void {
  apply()
  lead(new PartitionState({ ...state.snapshot(), transactions: flush() }))
}

function leadWithAborts(count: number): void {
  const aborted = Array.from({ length: count }, (_, i) => ({ producerId: 9n, firstOffset: i, lastOffset: i }))
  const transactions = { producers: [], aborted, droppedEnd: 0 }
  lead(new PartitionState({ ...state.snapshot(), nextOffset: count, transactions }))
}

const first = transaction(1)

test('a partition without transactions stores nothing about them', () => {
  expect(produce(first, 0)).toBe('not-open')
  expect(produce(first, 0, PLAIN)).toBe('append')
  apply()
  expect(state.snapshot()).not.toHaveProperty('transactions')
  expect(state.drain({ groupId: 2, topic: 'a', number: 1 })).not.toHaveProperty('transactions')
})

describe.each([
  ['proposed', (): void => undefined],
  ['applied', apply],
  ['reloaded', restart],
])('with %s entries', (_name, settle: () => void) => {
  beforeEach(() => {
    step('begin', first)
    produce(first, 0)
    settle()
  })

  test('only the owner writes in a transaction, and only transactional batches', () => {
    expect(produce(first, 1, PLAIN)).toBe('not-transactional')
    expect(produce(first, 1, { transactionalId: 'other' })).toBe('not-owner')
    expect(produce(first, 1, { principal: 'key:2' })).toBe('not-owner')
    expect(produce({ ...first, epoch: 1 }, 0)).toBe('not-open')
    step('commit', first)
    settle()
    expect(produce(first, 1)).toBe('not-open')
    expect(produce(first, 1, { ...PLAIN, principal: 'key:2' })).toBe('not-owner')
    expect(produce(first, 1, PLAIN)).toBe('append')
  })

  test('an abort with a raised epoch fences new batches and retries', () => {
    step('abort', { ...first, epoch: 1 })
    settle()
    expect([produce(first, 0), produce(first, 1), produce(first, 1, PLAIN)]).toEqual(Array(3).fill('fenced'))
    expect(leader.transactions.faultOfBegin(transaction(1, 2))).toBe('not-open')
    expect(leader.transactions.faultOfBegin(transaction(1, 2, 1))).toBeUndefined()
  })

  test.each([
    ['commit', 'duplicate'],
    ['abort', 'reused-sequence'],
  ] as const)('a retry after a %s is a %s, and never counts for the next transaction', (outcome, result) => {
    expect(produce(first, 0)).toBe('duplicate')
    step(outcome, first)
    settle()
    expect(produce(first, 0)).toBe(result)
    step('begin', transaction(1, 2))
    settle()
    expect([0, 1, 0, 1].map((sequence) => produce(first, sequence))).toEqual([
      'reused-sequence',
      'append',
      'reused-sequence',
      'duplicate',
    ])
  })

  test('a begin that its end has overtaken is rejected', () => {
    step('abort', transaction(2))
    settle()
    expect(leader.transactions.faultOfBegin(transaction(2))).toBe('not-open')
  })

  test.each(['begin', 'commit'] as const)("a newer transaction's %s aborts a leftover one", (kind) => {
    step(kind, transaction(1, 2))
    apply()
    expect([state.stableOffset, state.transactions!.isAborted(1n, 0)]).toEqual([1, true])
  })

  test('open transactions are bounded, and a repeated begin still succeeds', () => {
    for (let producer = 2; producer <= OPEN_TRANSACTIONS_MAX; producer++) step('begin', transaction(producer))
    settle()
    expect(leader.transactions.faultOfBegin(transaction(0))).toBe('too-many-open')
    expect(leader.transactions.faultOfBegin(first)).toBeUndefined()
  })

  test('a key that opens all the transactions it can leaves room for the next key', () => {
    let producer = 1
    const openAll = (principal: string): number => {
      for (let count = 0; ; count++) {
        const next = { ...transaction(++producer), principal }
        if (leader.transactions.faultOfBegin(next) !== undefined) return count
        step('begin', next)
        if (count % 7 === 0) apply()
      }
    }
    expect([OWNER.principal, 'key:2', 'key:3', 'key:4'].map(openAll)).toEqual([999, 1000, 667, 222])
    apply()
    expect(peakOpenLoad(state.transactions!.open())).toBe(OPEN_TRANSACTIONS_MAX)
  })
})

test('idle producers are evicted in the same order after a restart, but never one with an open transaction', () => {
  step('begin', first)
  produce(first, 0)
  for (let producer = 2; producer < REMEMBERED_PRODUCERS_MAX + 10; producer++) {
    step('begin', transaction(producer))
    produce(transaction(producer), 0)
    step('commit', transaction(producer))
    apply()
    if (producer % 300 === 0) restart()
  }
  restart()
  expect(produce(first, 0)).toBe('duplicate')
  expect(state.sequenceRow(2n)).toBeUndefined()
  expect(database.producers.size).toBe(ENDED_TRANSACTIONS_MAX + 1)
  expect([1n, 9n, 10n].map((id) => database.producers.has(id))).toEqual([true, false, true])
})

test('a partition with the most aborted ranges rejects new transactions until a trim', () => {
  const rangesMax = ABORTED_RANGES_MAX + ABORTED_RANGES_RESERVE.total
  leadWithAborts(rangesMax - 1)
  expect(leader.transactions.faultOfBegin(first)).toBeUndefined()
  step('begin', first)
  expect(leader.transactions.faultOfBegin(transaction(2))).toBe('too-many-aborted')
  produce(first, 0)
  step('abort', first)
  apply()
  expect(state.transactions!.abortedCount).toBe(rangesMax)
  trim(10)
  apply()
  expect(state.transactions!.droppedEnd).toBe(10)
  expect(leader.transactions.faultOfBegin(transaction(2))).toBeUndefined()
})

test('at the limit of aborted ranges, only a principal with many of them is rejected, until they are removed', () => {
  const { perPrincipal } = ABORTED_RANGES_RESERVE
  leadWithAborts(ABORTED_RANGES_MAX - perPrincipal)
  for (let i = 0; i < perPrincipal; i++) {
    step('begin', transaction(1, i))
    produce(first, i)
    step('abort', transaction(1, i))
    apply()
  }
  const next = transaction(2)
  expect(leader.transactions.faultOfBegin(next)).toBe('too-many-aborted')
  expect(leader.transactions.faultOfBegin({ ...next, principal: 'key:2' })).toBeUndefined()
  propose(encodeRemoveAborts(state.nextOffset))
  apply()
  expect(leader.transactions.faultOfBegin(next)).toBeUndefined()
  expect(state.transactions!.abortedCountOf(OWNER.principal)).toBe(0)
})

test('the retry of an aborted batch fails after its range is removed, and that of an idempotent producer does not', () => {
  produce(transaction(2), 0, PLAIN)
  step('begin', first)
  produce(first, 0)
  step('abort', first)
  propose(encodeRemoveAborts(2))
  apply()
  lead(new PartitionState(state.snapshot()))
  expect([produce(transaction(2), 0, PLAIN), produce(first, 0)]).toEqual(['duplicate', 'reused-sequence'])
})

test("dropping aborted ranges does not fail an idempotent producer's retry", () => {
  produce(transaction(2), 0, PLAIN)
  step('begin', first)
  produce(first, 0)
  step('abort', first)
  trim(2)
  apply()
  expect([produce(transaction(2), 0, PLAIN), produce(first, 0)]).toEqual(['duplicate', 'reused-sequence'])
})

test('a restore aborts open transactions', () => {
  step('begin', first)
  produce(first, 0)
  apply()
  expect(abortOpenTransactions(flush(), 1)).toMatchObject({
    producers: [{ isOpen: false }],
    aborted: [{ producerId: 1n, firstOffset: 0, lastOffset: 0 }],
  })
})

test('a damaged entry gives a step or a typed error', () => {
  const random = new SeededRandom(1)
  for (let round = 0; round < 2000; round++) {
    const entry = encodeTransactionStep({ kind: round % 2 === 0 ? 'begin' : 'abort', transaction: first })
    entry[1 + random.below(entry.length - 1)] = random.below(256)
    try {
      expect(decodePartitionCommand(entry.subarray(0, 1 + random.below(2 * entry.length))).kind).toBe(
        'transaction',
      )
    } catch (error) {
      assert(error instanceof BrokerError && error.code === 'CORRUPT_BATCH')
    }
  }
})

interface Modelled {
  readonly start: TransactionStart
  /** The log index of its end. */
  endedAt: number
  isAborted: boolean
}

/** @param log the transaction of each offset, or `undefined` for a plain batch */
function checkAgainst(log: readonly (Modelled | undefined)[]): void {
  const isOpen = (one: Modelled | undefined): boolean => one !== undefined && one.endedAt > state.appliedIndex
  const stableOffset = log.some(isOpen) ? log.findIndex(isOpen) : log.length
  assert.equal(leader.stableOffset, stableOffset)
  assert.equal(state.stableOffset, Math.min(stableOffset, state.nextOffset))
  const { transactions } = state
  if (transactions === undefined) return
  const { aborted, droppedEnd } = transactions.snapshot()
  assert(droppedEnd <= state.logStart && aborted.every(({ lastOffset }) => lastOffset >= state.logStart))
  for (const [offset, one] of log.entries()) {
    const isAborted = one?.isAborted === true && !isOpen(one)
    if (offset < droppedEnd && !isAborted) continue
    assert.equal(transactions.isAborted(one?.start.producerId ?? -1n, offset), isAborted)
    const isInRange = aborted.some(
      ({ firstOffset, lastOffset }) => firstOffset < offset + 2 && offset <= lastOffset,
    )
    assert.equal(transactions.hasAborted(offset, offset + 2), isAborted || isInRange)
  }
}

test.each(Array.from({ length: 25 }, (_, i) => i + 1))(
  'the LSO and the aborted batches match a model through late steps, trims and restarts, seed %i',
  (seed) => {
    const random = new SeededRandom(seed)
    const producers = [0, 1, 2].map((id) => ({
      id,
      epoch: 0,
      sequence: 0,
      open: undefined as Modelled | undefined,
    }))
    const sent: Parameters<typeof step>[] = []
    const log: (Modelled | undefined)[] = []
    const send = (...args: Parameters<typeof step>): number => {
      sent.push(args)
      return step(...args)
    }
    const advance = (): void => {
      const producer = producers[random.below(producers.length)]!
      const { open } = producer
      if (open === undefined) {
        producer.open = {
          start: transaction(producer.id, sent.length, producer.epoch),
          endedAt: Infinity,
          isAborted: false,
        }
        send('begin', producer.open.start)
      } else if (random.below(3) > 0) {
        expect(produce(open.start, producer.sequence++)).toBe('append')
        log.push(open)
      } else {
        open.isAborted = random.below(2) === 0
        if (random.below(4) === 0) Object.assign(producer, { epoch: producer.epoch + 1, sequence: 0 })
        open.endedAt = send(open.isAborted ? 'abort' : 'commit', { ...open.start, epoch: producer.epoch })
        producer.open = undefined
      }
    }
    const disturbances: (() => unknown)[] = [
      () => step(...sent[random.below(sent.length)]!),
      () => step(...sent.at(-1)!),
      () => [produce(transaction(-1), 0, PLAIN), log.push(undefined)],
      () => trim(random.below(leader.stableOffset + 1)),
      () => apply(random.below(8)),
      () => apply(1),
      flush,
      restart,
      () => {
        apply()
        flush()
        lead(new PartitionState(state.snapshot()))
      },
    ]
    for (let round = 0; round < 150; round++) {
      advance()
      disturbances[random.below(disturbances.length)]!()
      checkAgainst(log)
      state.checkConsistency()
    }
  },
)
