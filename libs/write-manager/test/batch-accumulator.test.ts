import { describe, expect, test } from '@jest/globals'
import {
  BrokerError,
  decodeRecords,
  type Durability,
  readBatchHeader,
  readDedupEntries,
  type RecordData,
} from '@sluice/domain'
import { ByteBudget } from '@sluice/foundation'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import {
  BatchAccumulator,
  type AccumulatorLimits,
  type SendBatch,
  type Stored,
} from '../src/produce/batching/batch-accumulator.js'
import { BatchSequence } from '../src/produce/batching/batch-sequence.js'

interface Sent {
  readonly values: readonly string[]
  readonly baseSequence: number
  readonly timeoutMs: number
  readonly acks: Durability
  readonly idempotencyKeys: readonly string[]
  readonly response: PromiseWithResolvers<Awaited<ReturnType<SendBatch>>>
}

const LIMITS: AccumulatorLimits = {
  batchBytesMax: 1000,
  batchRecordsMax: 5,
  queueBytesMax: 4000,
  timeoutMs: 10_000,
}

function open(limits: Partial<AccumulatorLimits> = {}, budgetBytes = 1_000_000) {
  const sent: Sent[] = []
  const clock = new ManualClock()
  const budget = new ByteBudget(budgetBytes)
  const accumulator = new BatchAccumulator({
    name: 'orders.1',
    producerId: 5n,
    clock,
    budget,
    limits: { ...LIMITS, ...limits },
    send: (batch, { timeoutMs, acks }) => {
      const response = Promise.withResolvers<Awaited<ReturnType<SendBatch>>>()
      const values = decodeRecords(batch).map(({ value }) => Buffer.from(value!).toString())
      const idempotencyKeys = readDedupEntries(batch).map(({ id }) => id)
      sent.push({
        values,
        baseSequence: readBatchHeader(batch).baseSequence,
        timeoutMs,
        acks,
        idempotencyKeys,
        response,
      })
      return response.promise
    },
  })
  const add = async (...values: string[]): Promise<number> => {
    const sizeBytes = values.reduce((sum, value) => sum + value.length, 0)
    return (await accumulator.add(values.map(record), sizeBytes)).baseOffset
  }
  const addAs = (id: string, value: string): Promise<Stored> =>
    accumulator.add([record(value)], value.length, { id, at: 7 })
  return { sent, clock, budget, accumulator, add, addAs }
}

function storedAt(baseOffset: number, durability: Durability = 'quorum'): Stored {
  return { baseOffset, durability }
}

function record(value: string): RecordData {
  return { timestamp: 1000, key: null, value: Buffer.from(value), headers: [] }
}

async function nth(sent: readonly Sent[], count: number): Promise<Sent> {
  return eventually(() => {
    expect(sent).toHaveLength(count)
    return sent[count - 1]!
  })
}

describe('messages with acks: leader', () => {
  const addFor = (accumulator: BatchAccumulator, acks: Durability, value: string): Promise<Stored> =>
    accumulator.add([record(value)], value.length, undefined, acks)

  test('wait only for the leader in a batch of their own', async () => {
    const { sent, accumulator } = open()
    const calls = ['a', 'b'].map((value) => addFor(accumulator, 'leader', value))
    const batch = await nth(sent, 1)
    expect(batch).toMatchObject({ values: ['a', 'b'], acks: 'leader' })
    batch.response.resolve(storedAt(5, 'leader'))
    expect(await Promise.all(calls)).toEqual([storedAt(5, 'leader'), storedAt(6, 'leader')])
  })

  test('wait for the quorum if others in their batch do', async () => {
    const { sent, accumulator } = open()
    const calls = (['leader', 'quorum', 'leader'] as const).map((acks) => addFor(accumulator, acks, acks))
    const batch = await nth(sent, 1)
    expect(batch.acks).toBe('quorum')
    batch.response.resolve(storedAt(0))
    expect(await Promise.all(calls)).toEqual([storedAt(0), storedAt(1), storedAt(2)])
  })

  test('report quorum durability as duplicates, whatever the rest of the batch reports', async () => {
    const { sent, accumulator } = open()
    const ids = ['1', '2'].map((digit) => digit.repeat(32))
    const calls = ids.map((id) => accumulator.add([record(id)], 1, { id, at: 7 }, 'leader'))
    const batch = await nth(sent, 1)
    batch.response.resolve({ repeated: new Map([[0, { kind: 'stored', baseOffset: 3, at: 5 }]]) })
    const rest = await nth(sent, 2)
    expect(rest.acks).toBe('leader')
    rest.response.resolve(storedAt(4, 'leader'))
    expect(await Promise.all(calls)).toEqual([{ ...storedAt(3), earlierAt: 5 }, storedAt(4, 'leader')])
  })
})

describe('retried messages', () => {
  const id = (n: number): string => n.toString(16).padStart(32, '0')

  test('return their stored offsets, and the rest of their batch is stored', async () => {
    const { sent, addAs } = open()
    const calls = [addAs(id(1), 'a'), addAs(id(2), 'b'), addAs(id(3), 'c')]
    const batch = await nth(sent, 1)
    expect(batch.idempotencyKeys).toEqual([id(1), id(2), id(3)])
    batch.response.resolve({ repeated: new Map([[1, { kind: 'stored', baseOffset: 70, at: 5 }]]) })
    expect(await calls[1]).toEqual({ ...storedAt(70), earlierAt: 5 })
    const rest = await nth(sent, 2)
    expect(rest).toMatchObject({ values: ['a', 'c'], idempotencyKeys: [id(1), id(3)], baseSequence: 3 })
    rest.response.resolve(storedAt(80))
    expect(await Promise.all(calls)).toEqual([storedAt(80), { ...storedAt(70), earlierAt: 5 }, storedAt(81)])
  })

  test('have an unknown outcome if a later attempt has fenced them', async () => {
    const { sent, addAs } = open()
    const late = addAs(id(1), 'a')
    const batch = await nth(sent, 1)
    batch.response.resolve({ repeated: new Map([[0, { kind: 'fenced' }]]) })
    await expect(late).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown', retriable: true })
    expect(sent).toHaveLength(1)
  })

  test('never appear twice in one batch', async () => {
    const { sent, addAs } = open()
    const calls = [addAs(id(1), 'a'), addAs(id(1), 'a')]
    const batch = await nth(sent, 1)
    expect(batch.values).toEqual(['a'])
    batch.response.resolve(storedAt(0))
    const again = await nth(sent, 2)
    again.response.resolve({ repeated: new Map([[0, { kind: 'stored', baseOffset: 0, at: 7 }]]) })
    expect(await Promise.all(calls)).toEqual([storedAt(0), { ...storedAt(0), earlierAt: 7 }])
  })
})

describe('BatchAccumulator', () => {
  test('requests of one turn are batched, and each gets its own offset', async () => {
    const { sent, add } = open()
    const offsets = [add('a'), add('b', 'c'), add('d')]
    const batch = await nth(sent, 1)
    expect(batch.values).toEqual(['a', 'b', 'c', 'd'])
    batch.response.resolve(storedAt(40))
    expect(await Promise.all(offsets)).toEqual([40, 41, 43])
  })

  test('one batch is in flight, and later records form the next one with higher sequences', async () => {
    const { sent, add } = open()
    const first = add('a', 'b')
    const batch = await nth(sent, 1)
    const later = [add('c'), add('d')]
    await new Promise((resolve) => setImmediate(resolve))
    expect(sent).toHaveLength(1)
    batch.response.resolve(storedAt(0))
    await first
    const next = await nth(sent, 2)
    expect(next.values).toEqual(['c', 'd'])
    expect([batch.baseSequence, next.baseSequence]).toEqual([0, 2])
    next.response.resolve(storedAt(2))
    expect(await Promise.all(later)).toEqual([2, 3])
  })

  test('a batch is limited in records and bytes, and a large request is sent alone', async () => {
    const { sent, add } = open()
    const calls = [add('1', '2', '3'), add('4', '5'), add('6'), add('x'.repeat(990)), add('y'.repeat(990))]
    for (const [i, values] of [
      ['1', '2', '3', '4', '5'],
      ['6', 'x'.repeat(990)],
      ['y'.repeat(990)],
    ].entries()) {
      const batch = await nth(sent, i + 1)
      expect(batch.values).toEqual(values)
      batch.response.resolve(storedAt(i * 10))
    }
    expect(await Promise.all(calls)).toEqual([0, 3, 10, 11, 20])
  })

  test('the queue of a partition is bounded: OVERLOADED, certainly not stored', async () => {
    const { sent, add } = open()
    const calls = Array.from({ length: 4 }, () => add('x'.repeat(1000)))
    await expect(add('y')).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'no', retriable: true })
    const batch = await nth(sent, 1)
    batch.response.resolve(storedAt(0))
    await calls[0]
    const again = add('y')
    for (let i = 2; i <= 5; i++) (await nth(sent, i)).response.resolve(storedAt(i))
    await expect(again).resolves.toBe(5)
  })

  test("the process's queue is limited, and responses free its space", async () => {
    const { sent, add, budget } = open({}, 100)
    const first = add('x'.repeat(100))
    await expect(add('y')).rejects.toMatchObject({ code: 'OVERLOADED' })
    ;(await nth(sent, 1)).response.reject(new BrokerError('NO_QUORUM', 'no'))
    await expect(first).rejects.toMatchObject({ code: 'NO_QUORUM' })
    await eventually(() => expect(budget.usedBytes).toBe(0))
  })

  test('a request that times out has an unknown outcome in flight, and is not stored while queued', async () => {
    const { sent, add, clock, accumulator } = open()
    const flying = add('a')
    const batch = await nth(sent, 1)
    expect(batch.timeoutMs).toBe(10_000)
    clock.advance(4000)
    const waiting = add('b')
    clock.advance(6000)
    accumulator.expire()
    await expect(flying).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' })
    clock.advance(4000)
    accumulator.expire()
    await expect(waiting).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'no' })
    batch.response.resolve(storedAt(0))
    const later = add('c')
    const next = await nth(sent, 2)
    expect(next.values).toEqual(['c'])
    expect(next.baseSequence).toBe(1)
    next.response.resolve(storedAt(1))
    await expect(later).resolves.toBe(1)
  })

  test('a batch is retried until the deadline of its newest request', async () => {
    const { sent, add, clock } = open()
    const first = add('a')
    const batch = await nth(sent, 1)
    const older = add('b')
    clock.advance(6000)
    const younger = add('c')
    clock.advance(1000)
    batch.response.resolve(storedAt(0))
    await first
    const next = await nth(sent, 2)
    expect(next.timeoutMs).toBe(9000)
    next.response.resolve(storedAt(1))
    expect(await Promise.all([older, younger])).toEqual([1, 2])
  })

  test('a failed batch fails only its own requests', async () => {
    const { sent, add, accumulator, clock } = open()
    const failing = [add('a'), add('b')]
    const batch = await nth(sent, 1)
    const next = add('c')
    batch.response.reject(new BrokerError('STORAGE_FAILED', 'disk', { component: 'broker' }))
    for (const call of failing) await expect(call).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
    expect(accumulator.stalled).toBe(true)
    const following = await nth(sent, 2)
    following.response.resolve(storedAt(0))
    await expect(next).resolves.toBe(0)
    await eventually(() => expect(accumulator.stalled).toBe(false))
    const slow = add('d')
    await nth(sent, 3)
    clock.advance(1001)
    expect(accumulator.stalled).toBe(true)
    sent[2]!.response.resolve(storedAt(1))
    await slow
  })

  test('closing rejects the queued records', async () => {
    const { sent, add, accumulator } = open()
    const flying = add('a')
    const batch = await nth(sent, 1)
    const waiting = add('b')
    accumulator.close()
    await expect(waiting).rejects.toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'no' })
    await expect(add('c')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' })
    batch.response.resolve(storedAt(0))
    await expect(flying).resolves.toBe(0)
  })
})

describe('BatchSequence', () => {
  test('grows by the records of each batch', () => {
    const sequence = new BatchSequence()
    expect(sequence.take(3)).toEqual({ producerEpoch: 0, baseSequence: 0 })
    expect(sequence.take(1)).toEqual({ producerEpoch: 0, baseSequence: 3 })
  })

  test('continues in the next epoch before its 32 bits overflow', () => {
    const sequence = new BatchSequence(0x7fff_ffff - 1)
    expect(sequence.take(2)).toEqual({ producerEpoch: 0, baseSequence: 0x7fff_fffe })
    expect(sequence.take(1)).toEqual({ producerEpoch: 1, baseSequence: 0 })
    const nearEnd = new BatchSequence(0x7fff_ffff)
    expect(nearEnd.take(2)).toEqual({ producerEpoch: 1, baseSequence: 0 })
    expect(nearEnd.take(1)).toEqual({ producerEpoch: 1, baseSequence: 2 })
  })
})
