import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import type { LeaseResponse, LeasedRange, LeaseRequest, Settlement } from '@sluice/contracts'
import { decodeRecords, encodeRecordBatch, keyHashes } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { encodeLease } from '@sluice/partition'
import { LetterVerdicts } from '../../src/dead-letters/letter-verdicts.js'
import { batchOf, requestId as id, SingleReplica } from '../single-replica.js'

const CONSUMER = 1
const LEASE_MS = 1000

/** Messages whose first letter is their key; one that begins with `-` has none. */
function keyedBatch(values: readonly string[]): Uint8Array {
  const records = values.map((value) => ({
    timestamp: 1_700_000_000_000,
    key: value.startsWith('-') ? null : Buffer.from(value.charAt(0)),
    value: Buffer.from(value),
    headers: [],
  }))
  return encodeRecordBatch({ records })
}

describe('leased messages', () => {
  let partition: SingleReplica

  beforeEach(async () => {
    partition = await SingleReplica.start()
  })
  afterEach(() => partition.destroy())

  const produce = (...values: readonly string[]) =>
    partition.replica.leader().appends.produce(batchOf(values))

  const lease = (call: number, fields: Partial<LeaseRequest> = {}): Promise<LeaseResponse> =>
    partition.leases.lease({
      consumerId: CONSUMER,
      requestId: id(call),
      attempt: 1,
      messagesMax: 1,
      bytesMax: 100_000,
      leaseMs: LEASE_MS,
      deliveriesMax: 10,
      lookupOnly: false,
      skipDeleted: true,
      order: 'any',
      hasOthers: false,
      ...fields,
    })

  /** Two batches may hold the same message, because each is a slice of a stored one. */
  const valuesOf = ({ batches, parts }: LeaseResponse): string[] => {
    const values = new Map(
      batches.flatMap((batch) => decodeRecords(batch)).map(({ offset, value }) => [Number(offset), value!]),
    )
    return parts.flatMap(({ from, to }) =>
      Array.from({ length: to - from }, (_, i) => Buffer.from(values.get(from + i)!).toString()),
    )
  }

  const take = async (call: number, fields?: Partial<LeaseRequest>): Promise<string[]> =>
    valuesOf(await lease(call, fields))

  /** @param messages pairs of request number and offset */
  const settle = (
    settlement: Settlement,
    messages: readonly (readonly [call: number, offset: number])[],
  ): Promise<readonly LeasedRange[]> =>
    partition.leases
      .settle({
        consumerId: CONSUMER,
        settlement,
        messages: messages.map(([call, from]) => ({ requestId: id(call), from, to: from + 1 })),
      })
      .then(({ rejected }) => rejected)

  test('leave the partition empty until their lease expires', async () => {
    const isEmpty = async () => (await partition.leases.isEmpty({ consumerId: CONSUMER })).isEmpty
    await produce('a')
    expect(await isEmpty()).toBe(false)
    expect(await take(1)).toEqual(['a'])
    expect(await isEmpty()).toBe(true)
    partition.clock.advance(LEASE_MS)
    expect(await isEmpty()).toBe(false)
  })

  test('are shared among workers, and are redelivered after their lease expires unless they are acknowledged', async () => {
    await produce('a', 'b', 'c')
    expect(await Promise.all([take(1), take(2), take(3), take(4)])).toEqual([['a'], ['b'], ['c'], []])
    expect(await settle({ kind: 'acknowledge' }, [[2, 1]])).toEqual([])
    partition.clock.advance(LEASE_MS)
    const again = await lease(5)
    expect([valuesOf(again), again.parts[0]!.deliveries]).toEqual([['a'], 2])
    expect(await settle({ kind: 'acknowledge' }, [[1, 0]])).toEqual([{ requestId: id(1), from: 0, to: 1 }])
    expect(await take(6, { messagesMax: 9 })).toEqual(['c'])
    expect(await take(7)).toEqual([])
  })

  test.each([
    ['are cut out of their batch if they are large, and less than half of it', 3000, [1, 4]],
    ['are sent with their whole batch if it is small', 2000, [4, 4]],
  ])('%s', async (_name, valueBytes, recordCounts) => {
    const values = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(valueBytes))
    await produce(...values)
    const [few, most] = [await lease(1), await lease(2, { messagesMax: 3 })]
    expect([few, most].map(({ batches }) => decodeRecords(batches[0]!).length)).toEqual(recordCounts)
    expect([few, most].flatMap(valuesOf)).toEqual(values)
  })

  test('end with the last batch that fits, once they fill half of the response', async () => {
    for (const letter of 'ab') await produce(letter.repeat(6000))
    expect(await take(1, { messagesMax: 9, bytesMax: 10_000 })).toEqual(['a'.repeat(6000)])
  })

  const NACK = { kind: 'nack', afterMs: 0, error: '' } as const

  test('that are postponed keep their attempt and block their key, across a retry and a restart', async () => {
    const terms = { order: 'key', messagesMax: 9, deliveriesMax: 1 } as const
    await partition.replica.leader().appends.produce(keyedBatch(['a1', 'a2']))
    await take(1, terms)
    for (let time = 0; time < 2; time++) await settle({ kind: 'postpone', afterMs: 60_000 }, [[1, 0]])
    await restart()
    partition.clock.advance(LEASE_MS)
    expect(await take(2, terms)).toEqual([])
    partition.clock.advance(60_000)
    expect((await lease(3, terms)).parts).toMatchObject([{ from: 0, to: 1, deliveries: 1 }])
  })

  test('stay isolated after an expired last attempt, across releases and restarts', async () => {
    const terms = { deliveriesMax: 2, sharesLast: true }
    await produce('a')
    await take(1, terms)
    await settle(NACK, [[1, 0]])
    expect((await lease(2, terms)).parts).toMatchObject([{ deliveries: 2, isShared: true }])
    await restart()
    partition.clock.advance(LEASE_MS)
    expect((await lease(3, terms)).parts).toMatchObject([{ deliveries: 2 }])
    await settle({ kind: 'release' }, [[3, 0]])
    await restart()
    expect(await lease(4, { ...terms, hasOthers: true })).toMatchObject({ parts: [], lastWaits: true })
  })

  test('need no isolation once their isolated attempt has been postponed', async () => {
    const terms = { deliveriesMax: 2, sharesLast: true }
    await produce('a')
    await take(1, terms)
    partition.clock.advance(LEASE_MS)
    await take(2, terms)
    await settle({ kind: 'postpone', afterMs: 1 }, [[2, 0]])
    partition.clock.advance(LEASE_MS)
    expect((await lease(3, { ...terms, hasOthers: true })).parts).toMatchObject([
      { deliveries: 2, isShared: true },
    ])
  })

  test('that are postponed do not keep an idle worker from a later isolated attempt', async () => {
    const terms = { deliveriesMax: 2, sharesLast: true, messagesMax: 9 }
    await produce('postponed', 'isolated')
    await take(1, terms)
    await settle({ kind: 'postpone', afterMs: 1 }, [[1, 0]])
    partition.clock.advance(LEASE_MS)
    expect((await lease(2, terms)).parts).toMatchObject([{ from: 1, to: 2, deliveries: 2 }])
  })

  test('need no isolation once a nack has followed their expired lease', async () => {
    const terms = { deliveriesMax: 3, sharesLast: true, hasOthers: true, messagesMax: 9 }
    await produce('nacked', 'poison')
    await take(1, terms)
    partition.clock.advance(LEASE_MS)
    await take(2, terms)
    await settle(NACK, [[2, 0]])
    partition.clock.advance(LEASE_MS)
    expect(await lease(3, terms)).toMatchObject({
      parts: [{ from: 0, to: 1, isShared: true }],
      lastWaits: true,
    })
  })

  test('are listed by request, until they are settled or leased to another', async () => {
    await produce('a', 'b', 'c')
    await take(1, { messagesMax: 2 })
    await take(2)
    const held = (waitMs = 0, whileCount = 3) =>
      partition.leases.held({ consumerId: CONSUMER, requestIds: [id(1), id(2)], whileCount, waitMs })
    expect(await held()).toEqual([
      { requestId: id(1), from: 0, to: 2, leftMs: LEASE_MS },
      { requestId: id(2), from: 2, to: 3, leftMs: LEASE_MS },
    ])
    const fewer = held(60_000)
    await settle({ kind: 'acknowledge' }, [[1, 0]])
    expect(await fewer).toMatchObject([{ from: 1, to: 2 }, { from: 2 }])
    await settle({ kind: 'nack', afterMs: 0, error: '' }, [[2, 2]])
    partition.clock.advance(LEASE_MS)
    expect(await held(60_000, 1)).toEqual([{ requestId: id(1), from: 1, to: 2, leftMs: 0 }])
    await take(3)
    expect(await held(60_000, 1)).toEqual([])
  })

  test('stay with their worker across a broker restart', async () => {
    await produce('a', 'b')
    expect(await take(1)).toEqual(['a'])
    await partition.close()
    await partition.open()
    expect(await take(2, { messagesMax: 2 })).toEqual(['b'])
    expect(await settle({ kind: 'acknowledge' }, [[1, 0]])).toEqual([])
    partition.clock.advance(LEASE_MS)
    expect(await take(3, { messagesMax: 2 })).toEqual(['b'])
  })

  test('are free soon after they were leased by a clock that was an hour ahead', async () => {
    await produce('a')
    partition.clock.advance(3_600_000)
    expect(await take(1)).toEqual(['a'])
    await partition.close()
    partition.clock.advance(-3_600_000)
    await partition.open()
    expect(await take(2)).toEqual([])
    // Until the clock has caught up, the partition's append clock runs 1% slower.
    expect(partition.replica.consumers.countLeased(CONSUMER)).toBe(1)
    partition.clock.advance(1.02 * LEASE_MS)
    expect(partition.replica.consumers.countLeased(CONSUMER)).toBe(0)
    expect(await take(3)).toEqual(['a'])
  })

  test('move to the retry of their request, and the earlier attempt gets nothing more', async () => {
    await produce('a', 'b', 'c')
    expect(await take(1, { messagesMax: 2, attempt: 5 })).toEqual(['a', 'b'])
    expect(await take(1, { lookupOnly: true, attempt: 6 })).toEqual([])
    await expect(take(1, { attempt: 5 })).rejects.toMatchObject({ code: 'MANAGER_UNAVAILABLE' })
    const again = await lease(1, { messagesMax: 2, attempt: 6 })
    expect([valuesOf(again), again.parts[0]!.deliveries]).toEqual([['a', 'b'], 1])
  })

  test('that failed at different times share a response, each with its own history', async () => {
    await produce('a', 'b', 'c', 'd')
    expect(await take(1, { messagesMax: 3 })).toEqual(['a', 'b', 'c'])
    const failed = (error: string) => ({ kind: 'nack', afterMs: 0, error }) as const
    expect(await settle(failed('no paper'), [[1, 0]])).toEqual([])
    expect(await settle(failed('no ink'), [[1, 2]])).toEqual([])
    const again = await lease(2, { messagesMax: 9 })
    expect(valuesOf(again)).toEqual(['a', 'c', 'd'])
    expect(again.parts.map(({ deliveries, error }) => [deliveries, error])).toEqual([
      [2, 'no paper'],
      [2, 'no ink'],
      [1, ''],
    ])
  })

  /** Advances the clock when the next lease is proposed, which is in the middle of a lease request. */
  const advanceDuringLease = (ms: number): void => {
    const leader = partition.replica.leader()
    jest.spyOn(leader, 'updateConsumer').mockImplementationOnce((operation) => {
      partition.clock.advance(ms)
      return leader.updateConsumer(operation)
    })
  }

  test.each(['any', 'key'] as const)(
    'are returned in offset order when a backoff ends during the lease request (order: %s)',
    async (order) => {
      for (const value of ['a', 'b', 'c'])
        await partition.replica.leader().appends.produce(keyedBatch([value]))
      await take(1, { order })
      await settle({ kind: 'nack', afterMs: 50, error: '' }, [[1, 0]])
      advanceDuringLease(50)
      const { parts, batches } = await lease(2, { order, messagesMax: 9 })
      expect(parts).toMatchObject([
        { from: 0, to: 1, deliveries: 2 },
        { from: 1, to: 3, deliveries: 1 },
      ])
      expect(batches.flatMap((batch) => decodeRecords(batch)).map(({ offset }) => offset)).toEqual([0, 1, 2])
    },
  )

  test('are returned only once when their lease expires during the lease request', async () => {
    await produce('a', 'b')
    advanceDuringLease(LEASE_MS)
    expect(await take(1, { messagesMax: 9 })).toEqual(['a', 'b'])
    expect((await lease(2, { messagesMax: 9 })).parts).toMatchObject([{ from: 0, to: 2, deliveries: 2 }])
  })

  test('that are requeued are available at once', async () => {
    await produce('a', 'b')
    expect(await take(1, { messagesMax: 2 })).toEqual(['a', 'b'])
    const requeue = { consumerId: CONSUMER, requestId: id(1), from: 1, attempt: 1, orEarlier: false }
    await partition.fetches.requeue(requeue)
    await partition.fetches.requeue(requeue)
    expect(await take(2, { messagesMax: 2 })).toEqual(['b'])
  })

  test('are delivered alone on their last attempt, with their last error', async () => {
    await produce('a', 'b', 'c')
    expect(await take(1, { messagesMax: 3, deliveriesMax: 2 })).toEqual(['a', 'b', 'c'])
    const failed = { kind: 'nack', afterMs: 0, error: 'no paper' } as const
    expect(
      await settle(failed, [
        [1, 0],
        [1, 1],
        [1, 2],
      ]),
    ).toEqual([])
    const others = await lease(2, { messagesMax: 3, deliveriesMax: 2, hasOthers: true })
    expect(others).toMatchObject({ parts: [], lastWaits: true })
    const last = await lease(2, { messagesMax: 3, deliveriesMax: 2 })
    expect([valuesOf(last), last.parts[0]]).toMatchObject([['a'], { deliveries: 2, error: 'no paper' }])
  })

  test('wake a waiting request when they are published, are nacked or expire', async () => {
    const free = () => partition.leases.awaitFree({ consumerId: CONSUMER, waitMs: 60_000, isOrdered: false })
    const first = free()
    await produce('a')
    expect(await first).toBe(true)
    await take(1)
    const second = free()
    await settle({ kind: 'nack', afterMs: 0, error: '' }, [[1, 0]])
    expect(await second).toBe(true)
    await take(2, { leaseMs: 20 })
    const third = free()
    partition.clock.advance(LEASE_MS)
    expect(await third).toBe(true)
    await take(3)
    expect(await partition.leases.awaitFree({ consumerId: CONSUMER, waitMs: 0, isOrdered: false })).toBe(
      false,
    )
  })

  test('with the same key are delivered one at a time, and block no others', async () => {
    await partition.replica.leader().appends.produce(keyedBatch(['a1', 'a2', 'a3', 'b1', '-1', '-2']))
    await partition.replica.leader().appends.produce(keyedBatch(['a4', 'b2', 'c1']))
    const next = (call: number) => take(call, { order: 'key', messagesMax: 9 })
    expect(await next(1)).toEqual(['a1', 'b1', '-1', '-2', 'c1'])
    expect(await next(2)).toEqual([])
    await settle({ kind: 'nack', afterMs: 100, error: 'no paper' }, [[1, 0]])
    await settle({ kind: 'acknowledge' }, [[1, 3]])
    expect(await next(3)).toEqual(['b2'])
    expect(await partition.leases.awaitFree({ consumerId: CONSUMER, waitMs: 0, isOrdered: false })).toBe(
      false,
    )
    partition.clock.advance(100)
    expect(await next(4)).toEqual(['a1'])
    await partition.close()
    await partition.open()
    expect(await next(5)).toEqual([])
    const free = partition.leases.awaitFree({ consumerId: CONSUMER, waitMs: 60_000, isOrdered: false })
    await settle({ kind: 'acknowledge' }, [[4, 0]])
    expect(await free).toBe(true)
    expect(await next(6)).toEqual(['a2'])
  })

  test('with partition order go to one worker at a time, also after a restart', async () => {
    await produce('a', 'b', 'c', 'd')
    const next = (call: number, messagesMax = 2) => take(call, { order: 'partition', messagesMax })
    const isFree = (waitMs = 0) =>
      partition.leases.awaitFree({ consumerId: CONSUMER, waitMs, isOrdered: true })
    // Concurrent requests must not both see the messages as available.
    expect(await Promise.all([next(1), next(2)])).toEqual([['a', 'b'], []])
    expect(await isFree()).toBe(false)
    await partition.close()
    await partition.open()
    expect(await next(3)).toEqual([])
    await settle({ kind: 'acknowledge' }, [[1, 0]])
    expect(await next(4)).toEqual([])
    const free = isFree(60_000)
    await settle({ kind: 'nack', afterMs: 100, error: 'no paper' }, [[1, 1]])
    expect(await next(5)).toEqual([])
    partition.clock.advance(100)
    expect(await free).toBe(true)
    expect(await next(6, 9)).toEqual(['b', 'c', 'd'])
    partition.clock.advance(LEASE_MS)
    expect(await next(7, 9)).toEqual(['b', 'c', 'd'])
  })

  test.each([1, 2, 3])('with the same key keep their order, whatever workers do (seed %i)', async (seed) => {
    const random = new SeededRandom(seed)
    const values = Array.from({ length: 200 }, (_, i) => `${'abc-'.charAt(random.below(4))}${i}`)
    for (let at = 0; at < values.length; at += 20)
      await partition.replica.leader().appends.produce(keyedBatch(values.slice(at, at + 20)))
    const done = new Set<number>()
    const isFree = (offset: number): boolean =>
      values[offset]!.startsWith('-') ||
      values.every((value, i) => i >= offset || value.charAt(0) !== values[offset]!.charAt(0) || done.has(i))
    for (let call = 1; done.size < values.length; call++) {
      expect(call).toBeLessThan(5000)
      const taken = await take(call, { order: 'key', deliveriesMax: 1000, messagesMax: 1 + random.below(8) })
      const offsets = taken.map((value) => values.indexOf(value))
      expect(offsets.filter((offset) => done.has(offset) || !isFree(offset))).toEqual([])
      for (const offset of offsets) {
        const fate = random.below(4)
        if (fate === 0) await settle({ kind: 'nack', afterMs: random.below(50), error: '' }, [[call, offset]])
        if (fate < 2) continue
        expect(await settle({ kind: 'acknowledge' }, [[call, offset]])).toEqual([])
        done.add(offset)
      }
      partition.clock.advance(random.below(LEASE_MS / 4))
    }
  })

  const byKey = { order: 'key', messagesMax: 8, deliveriesMax: 2 } as const
  const ACK = { kind: 'acknowledge' } as const
  const leaseDead = (call: number): Promise<LeaseResponse> =>
    partition.leases.leaseDead({
      consumerId: CONSUMER,
      requestId: id(call),
      attempt: 1,
      bytesMax: 100_000,
      leaseMs: LEASE_MS,
      lookupOnly: false,
      skipDeleted: true,
      hasOthers: false,
      ...byKey,
    })
  const resolve = (action: 'redrive' | 'unblock', ...offsets: readonly number[]) =>
    new LetterVerdicts(partition.replica.leader(), partition.reader, CONSUMER, byKey).resolve({
      action,
      letters: offsets.map((offset) => ({ offset, attemptAt: 0 })),
    })
  const restart = async (): Promise<void> => {
    await partition.flushed()
    await partition.close()
    await partition.open()
  }

  test('of other keys are found after a long backlog, in requests of bounded work, and the backlog survives a restart', async () => {
    const backlog = keyedBatch(Array.from({ length: 2000 }, (_, i) => 'ab'.charAt(i % 2)))
    for (let i = 0; i < 30; i++) {
      await partition.replica.leader().appends.produce(backlog)
      await partition.flushed()
    }
    await partition.replica.leader().appends.produce(keyedBatch(['c']))
    expect(await take(1, byKey)).toEqual(['a', 'b'])
    expect(await lease(2, byKey)).toMatchObject({ parts: [], hasMore: true })
    expect(await take(3, byKey)).toEqual(['c'])
    await restart()
    expect(await partition.leases.counts(CONSUMER)).toMatchObject({
      leased: 3,
      blocked: 59_998,
      undelivered: 59_998,
    })
    await settle(ACK, [[1, 1]])
    expect((await lease(4, byKey)).parts).toMatchObject([{ from: 3, to: 4, deliveries: 1 }])
  })

  test('that were released have used no attempt, however often the release is retried', async () => {
    await produce('a', 'b')
    await take(1, { messagesMax: 2 })
    for (let i = 0; i < 2; i++) expect(await settle({ kind: 'release' }, [[1, 1]])).toEqual([])
    expect((await lease(2)).parts).toMatchObject([{ from: 1, deliveries: 1 }])
  })

  test('that were rejected or expired for the last time are leased for the dead-letter topic with their real attempts', async () => {
    await produce('a', 'b', 'c')
    await take(1, { messagesMax: 3 })
    await settle({ kind: 'reject', error: 'no\0', stack: 'at f' }, [[1, 2]])
    await settle({ kind: 'nack', afterMs: 0, error: '' }, [[1, 0]])
    expect(await take(2, { deliveriesMax: 2 })).toEqual(['a'])
    await restart()
    const rejected = { from: 2, deliveries: 3, error: 'no\0', death: { attempts: 1, stack: 'at f' } }
    expect((await leaseDead(3)).parts).toMatchObject([rejected])
    partition.clock.advance(LEASE_MS)
    expect((await leaseDead(4)).parts).toMatchObject([
      { from: 0, deliveries: 3, death: { attempts: 2 } },
      rejected,
    ])
  })

  test('that are parked block their key until they are redriven or discarded', async () => {
    await partition.replica.leader().appends.produce(keyedBatch(['a1', 'a2', 'b1', 'b2']))
    await take(1, byKey)
    await settle({ kind: 'reject', error: '', stack: '' }, [
      [1, 0],
      [1, 2],
    ])
    await leaseDead(2)
    await settle({ kind: 'park' }, [
      [2, 0],
      [2, 2],
    ])
    partition.clock.advance(LEASE_MS)
    expect([await take(3, byKey), (await leaseDead(4)).parts]).toEqual([[], []])
    expect([await resolve('redrive', 0), await resolve('unblock', 2)]).toEqual([['done'], ['done']])
    expect(await take(5, byKey)).toEqual(['a1', 'b2'])
  })

  test('that are redriven wait for the message of their key that is in flight, and survive a late mover and a retry', async () => {
    await partition.replica.leader().appends.produce(keyedBatch(['a1', 'a2', 'b1']))
    await take(1, byKey)
    await settle({ kind: 'reject', error: '', stack: '' }, [
      [1, 0],
      [1, 2],
    ])
    await leaseDead(2)
    await settle(ACK, [[2, 0]])
    expect(await take(3, byKey)).toEqual(['a2'])
    expect(await resolve('redrive', 0, 2, 99)).toEqual(['done', 'done', 'deleted'])
    expect(await settle(ACK, [[2, 2]])).toHaveLength(1)
    expect(await take(4, byKey)).toEqual(['b1'])
    await resolve('redrive', 0, 2)
    await settle(ACK, [[3, 1]])
    expect((await lease(5, byKey)).parts).toMatchObject([{ from: 0, deliveries: 1 }])
  })

  test('that retention deletes while they back off, are blocked or have expired are reported without a next message', async () => {
    await partition.replica.leader().appends.produce(keyedBatch(['a1', 'a2', 'b1', 'c1']))
    await take(1, byKey)
    await settle({ kind: 'nack', afterMs: 60_000, error: '' }, [[1, 0]])
    await partition.replica.leader().trim(4)
    await settle(ACK, [[1, 3]])
    partition.clock.advance(LEASE_MS)
    await expect(lease(2, { ...byKey, skipDeleted: false })).rejects.toMatchObject({
      code: 'OFFSET_OUT_OF_RANGE',
    })
    expect(await lease(3, byKey)).toMatchObject({ parts: [], skipped: 3 })
    expect(await lease(3, { ...byKey, attempt: 1 })).toMatchObject({ parts: [], skipped: 3 })
    expect(await lease(4, byKey)).toMatchObject({ parts: [], skipped: 0 })
    expect(await resolve('redrive', 0)).toEqual(['deleted'])
  })

  test('with many recently leased keys are not skipped at once, but a stuck key holds up no others', async () => {
    const keys = Array.from({ length: 300 }, (_, i) => String.fromCodePoint(0x100 + i))
    await partition.replica.leader().appends.produce(keyedBatch([...keys, `${keys[0]}2`, `${keys[1]}2`, 'a']))
    const keyed = { order: 'key', messagesMax: 1000 } as const
    const first = await lease(1, keyed)
    expect(first.parts).toMatchObject([{ from: 0, to: 300 }])
    const waiting = take(2, { ...keyed, messagesMax: 1 })
    await settle({ kind: 'acknowledge' }, [[1, 0]])
    expect(await waiting).toEqual([`${keys[0]}2`])
    expect((await partition.leases.counts(CONSUMER)).blocked).toBe(0)
    expect(await take(3, keyed)).toEqual(['a'])
    expect(await partition.leases.counts(CONSUMER)).toMatchObject({ leased: 301, blocked: 1 })
  })

  test('of many keys share one log entry', async () => {
    await partition.replica.leader().appends.produce(keyedBatch('a b c d e f g h'.split(' ')))
    const before = partition.replica.appliedIndex
    expect(await take(1, byKey)).toHaveLength(8)
    expect(partition.replica.appliedIndex).toBe(before + 1)
  })

  test('that were stored at feature level 4 continue, and move to rows of their own', async () => {
    await partition.usePostgres()
    const batch = keyedBatch(['a1', 'b1', 'a2', 'b2'])
    await partition.replica.leader().appends.produce(batch)
    const at = partition.clock.now()
    await partition.replay(
      keyHashes(batch).map((key, from) => {
        const range = { consumerId: CONSUMER, from, to: from + 1, key: key! }
        const lease = { requestId: id(1), attempt: 1, at, until: at + LEASE_MS }
        return encodeLease(from < 2 ? { kind: 'lease', ...range, ...lease } : { kind: 'set-aside', ...range })
      }),
    )
    await partition.flushed()
    const states = async () =>
      (
        await partition.database
          .selectFrom('consumer_leases')
          .select('state')
          .orderBy('first_offset')
          .execute()
      ).map(({ state }) => state)
    expect(await states()).toEqual([])
    await restart()
    await settle(ACK, [[1, 0]])
    await restart()
    expect(await states()).toEqual(['leased', 'blocked', 'blocked'])
    expect(await take(2, byKey)).toEqual(['a2'])
  })
})
