import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { phaseOf, systemClock } from '@sluice/foundation'
import { pino } from 'pino'
import { PartitionFlusher } from '../../src/replica/partition-flusher.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'

/** The part of a replica that the flusher uses. */
class AppliedReplica {
  readonly info: { readonly groupId: number; readonly name: string }
  flushedIndex = 0
  pendingBytes = 0
  #appliedIndex = 0
  readonly #flusher: PartitionFlusher

  constructor(flusher: PartitionFlusher, groupId = 1) {
    this.info = { groupId, name: `a.${groupId}` }
    this.#flusher = flusher
  }

  apply(bytes: number, deferrableBytes = 0): void {
    this.#appliedIndex++
    this.pendingBytes += bytes
    this.#flusher.dirty(this as unknown as PartitionReplica, bytes, deferrableBytes)
  }

  drain(): object {
    this.pendingBytes = 0
    return { groupId: this.info.groupId, appliedIndex: this.#appliedIndex }
  }

  flushed({ appliedIndex }: { readonly appliedIndex: number }): void {
    this.flushedIndex = appliedIndex
  }
}

let transactions: number
/** Faults to inject into transactions, by Raft group id. */
let faults: Map<number, () => Promise<void>>
let flusher: PartitionFlusher
let replica: AppliedReplica

beforeEach(() => {
  jest.useFakeTimers({ now: 0 })
  transactions = 0
  faults = new Map()
  flusher = new PartitionFlusher({
    store: {
      flush: async (deltas) => {
        transactions++
        for (const { groupId } of deltas) await faults.get(groupId)?.()
      },
    },
    clock: { ...systemClock, monotonic: () => Date.now() },
    logger: pino({ level: 'silent' }),
  })
  replica = new AppliedReplica(flusher)
})

afterEach(async () => {
  await flusher.stop()
  jest.useRealTimers()
})

test('cursors that keep moving are flushed every five seconds', async () => {
  for (let ms = 0; ms < 15_000; ms += 10) {
    replica.apply(0)
    await jest.advanceTimersByTimeAsync(10)
  }
  expect(transactions).toBe(3)
})

test('outcomes wait like cursors, unless they fill 16 MiB or a batch follows', async () => {
  replica.apply(1024, 1024)
  await jest.advanceTimersByTimeAsync(4900)
  expect(transactions).toBe(0)
  await jest.advanceTimersByTimeAsync(100)
  expect(transactions).toBe(1)
  for (const expected of [1, 2]) {
    replica.apply(8 * 1024 * 1024, 8 * 1024 * 1024)
    await jest.advanceTimersByTimeAsync(1000)
    expect(transactions).toBe(expected)
  }
  replica.apply(1024, 1024)
  replica.apply(100)
  await jest.advanceTimersByTimeAsync(100)
  expect([transactions, flusher.unflushedBytes]).toEqual([3, 0])
})

test('a batch is flushed promptly, together with the pending cursors', async () => {
  replica.apply(0)
  await jest.advanceTimersByTimeAsync(250)
  expect(transactions).toBe(0)
  replica.apply(100)
  await jest.advanceTimersByTimeAsync(100)
  expect([transactions, replica.flushedIndex]).toEqual([1, 2])
})

test.each([0, 250, 690])(
  'replicas take turns to flush a trickle that begins at %i ms, each every 700 ms',
  async (now) => {
    jest.setSystemTime(now)
    const flushedAt: number[][] = [[], [], []]
    const flushers = flushedAt.map(
      (times, index) =>
        new PartitionFlusher({
          store: { flush: () => Promise.resolve(void times.push(Date.now())) },
          clock: { now: () => Date.now(), monotonic: () => Date.now() },
          logger: pino({ level: 'silent' }),
          phase: phaseOf(index + 1),
        }),
    )
    const replicas = flushers.map((one) => new AppliedReplica(one))
    for (let ms = 0; ms < 5000; ms += 100) {
      for (const one of replicas) one.apply(100)
      await jest.advanceTimersByTimeAsync(100)
    }
    expect(flushedAt.map((times) => [times[0]! - now, times[3]! - times[2]!])).toEqual(
      Array(3).fill([100, 700]),
    )
    const later = flushedAt.flatMap((times) => times.slice(1))
    expect(new Set(later).size).toBe(later.length)
    await Promise.all(flushers.map((one) => one.stop()))
  },
)

test.each([0, 100, 200, 300, 400, 500, 600])(
  'a burst that begins at %i ms is flushed every 4 MiB, and its rest as soon as it ends',
  async (now) => {
    jest.setSystemTime(now)
    for (let ms = 0; ms < 1000; ms += 25) {
      replica.apply(256 * 1024)
      await jest.advanceTimersByTimeAsync(25)
    }
    expect(transactions).toBeLessThanOrEqual(3)
    await jest.advanceTimersByTimeAsync(200)
    expect(flusher.unflushedBytes).toBe(0)
  },
)

test('a backlog is flushed without a wait between transactions', async () => {
  for (let groupId = 1; groupId <= 5; groupId++) new AppliedReplica(flusher, groupId).apply(8 * 2 ** 20)
  await jest.advanceTimersByTimeAsync(100)
  expect([transactions, flusher.unflushedBytes]).toEqual([5, 0])
})

const badRows = (): Promise<void> => Promise.reject(new RangeError('out of range'))
const real = (applied: AppliedReplica): PartitionReplica => applied as unknown as PartitionReplica

test('partitions with rejected rows are isolated, keep their backlog to themselves, and recover one by one', async () => {
  const replicas = Array.from({ length: 20 }, (_, i) => new AppliedReplica(flusher, i + 1))
  faults.set(3, badRows).set(17, badRows)
  for (let round = 0; round < 2; round++) {
    for (const each of replicas) each.apply(100)
    await jest.advanceTimersByTimeAsync(5000)
  }
  expect(replicas.filter(({ flushedIndex }) => flushedIndex !== 2).map(({ info }) => info.groupId)).toEqual([
    3, 17,
  ])
  expect(flusher.stall).toMatchObject({ reason: 'out of range', partitions: ['a.17', 'a.3'] })
  expect(flusher.stall!.durationMs).toBeGreaterThan(9000)
  expect(flusher.failing).toBe(false)
  expect([0, 2].map((i) => flusher.backlogBytes(real(replicas[i]!)))).toEqual([0, 400])

  faults.delete(17)
  await jest.advanceTimersByTimeAsync(10_000)
  expect([replicas[2]!.flushedIndex, replicas[16]!.flushedIndex]).toEqual([0, 2])

  await flusher.exclusively(real(replicas[2]!), () => Promise.resolve())
  expect([flusher.stall, flusher.unflushedBytes]).toEqual([undefined, 0])
})

test('an unavailable database is retried with one transaction for all, and no partition is blamed', async () => {
  const replicas = Array.from({ length: 100 }, (_, i) => new AppliedReplica(flusher, i + 1))
  faults.set(1, () => Promise.reject(new Error('connection lost')))
  for (const each of replicas) each.apply(100)
  await jest.advanceTimersByTimeAsync(10_000)
  expect(transactions).toBeLessThan(20)
  expect(flusher.stall).toMatchObject({ reason: 'connection lost', partitions: [] })
  faults.clear()
  await jest.advanceTimersByTimeAsync(2000)
  expect([flusher.stall, flusher.unflushedBytes]).toEqual([undefined, 0])
})

test('bytes count as flushed once, when their transaction commits', async () => {
  faults.set(1, () => Promise.reject(new Error('connection lost')))
  replica.apply(100)
  await jest.advanceTimersByTimeAsync(2000)
  expect(flusher.flushedBytes).toBe(0)
  faults.clear()
  replica.apply(20)
  await jest.advanceTimersByTimeAsync(2000)
  expect(flusher.flushedBytes).toBe(120)
})

test('a transaction that hangs counts as stalled after ten seconds', async () => {
  faults.set(1, () => new Promise((resolve) => setTimeout(resolve, 30_000)))
  replica.apply(100)
  await jest.advanceTimersByTimeAsync(9000)
  expect(flusher.stall).toBeUndefined()
  await jest.advanceTimersByTimeAsync(2000)
  expect(flusher.stall).toMatchObject({ reason: expect.stringContaining('has not finished') })
  await jest.advanceTimersByTimeAsync(20_000)
  expect(flusher.stall).toBeUndefined()
})
