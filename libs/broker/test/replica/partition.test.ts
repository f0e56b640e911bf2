import { afterEach, describe, expect, test } from '@jest/globals'
import type { FetchResponse, FetchRequest } from '@sluice/contracts'
import {
  appendTimeOf,
  decodeRecords,
  encodeRecordBatch,
  logEpochOf,
  toOffset,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { WalRangeError } from '@sluice/raft'
import { eventually } from '@sluice/foundation/testing'
import { MOVES_PER_ENTRY_MAX } from '../../src/replica/partition-proposals.js'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

let one: SingleReplica

afterEach(async () => {
  await one.destroy()
})

let nextRequest = 1
const request = (fields: Partial<FetchRequest> = {}): FetchRequest => ({
  consumerId: 1,
  requestId: requestId(nextRequest++),
  messagesMax: 1,
  bytesMax: 1_000_000,
  autoAck: true,
  lookupOnly: false,
  attempt: 1,
  skipDeleted: true,
  ...fields,
})

function valuesOf(response: FetchResponse): string[] {
  return response.batches
    .flatMap((batch) => decodeRecords(batch, toOffset(response.from)))
    .filter((record) => record.offset >= response.from && record.offset < response.to)
    .map((record) => new TextDecoder().decode(record.value ?? new Uint8Array()))
}

test('acks: leader assigns the same offsets, and a retried batch waits for the commit', async () => {
  one = await SingleReplica.start()
  const first = batchOf(['a', 'b'], { sequence: 0 })
  expect(await one.replica.leader().appends.produce(first, 'leader')).toMatchObject({
    baseOffset: 0,
    durability: 'leader',
  })
  expect(await one.replica.leader().appends.produce(first, 'leader')).toMatchObject({
    baseOffset: 0,
    duplicate: true,
    durability: 'quorum',
  })
  const last = await one.replica.leader().appends.produce(batchOf(['c'], { sequence: 2 }))
  expect(last).toMatchObject({ baseOffset: 2, duplicate: false, durability: 'quorum' })
  expect(valuesOf(await one.fetches.fetch(request({ messagesMax: 10 })))).toEqual(['a', 'b', 'c'])
})

describe('deliveries of one turn', () => {
  const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i))

  test('share log entries, and each request receives its own message, also after a restart', async () => {
    one = await SingleReplica.start()
    const texts = numbers(MOVES_PER_ENTRY_MAX + 10)
    await one.replica.leader().appends.produce(batchOf([...texts, 'next']))
    const indexBefore = one.replica.appliedIndex
    const calls = [...texts.map(() => request()), request({ consumerId: 2, messagesMax: 2 })]
    const responses = await Promise.all(calls.map((call) => one.fetches.fetch(call)))
    expect(responses.map(valuesOf)).toEqual([...texts.map((text) => [text]), ['0', '1']])
    expect(one.replica.appliedIndex).toBe(indexBefore + 2)
    await one.close()
    await one.open()
    expect(valuesOf(await one.fetches.fetch(calls.at(-2)!))).toEqual([texts.at(-1)])
    expect(valuesOf(await one.fetches.fetch(request()))).toEqual(['next'])
  })

  test('keep their order relative to a deletion', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(numbers(5)))
    const [before, , behind] = await Promise.all([
      one.fetches.fetch(request()),
      one.replica.leader().trim(3),
      one.fetches.fetch(request()),
    ])
    expect([valuesOf(before), valuesOf(behind), behind.skipped]).toEqual([['0'], ['3'], 2])
  })
})

describe('whether a partition is empty for a consumer', () => {
  const ask = (skipDeleted = true) => one.fetches.isEmpty({ consumerId: 1, skipDeleted })

  test('is checked without consuming a message, and includes uncommitted changes', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a']))
    expect(await ask()).toEqual({ isEmpty: false, end: 1 })
    const call = request()
    const fetched = one.fetches.fetch(call)
    expect(await ask()).toEqual({ isEmpty: true, end: 1 })
    expect(one.replica.consumers.countUnread(1)).toBe(0)
    expect(valuesOf(await fetched)).toEqual(['a'])
    const released = one.fetches.requeue({ ...call, from: 0, orEarlier: false })
    expect(await ask()).toMatchObject({ isEmpty: false })
    await released
  })

  test('is false for a consumer that must be told of deleted messages', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a']))
    await one.replica.leader().trim(1)
    expect([await ask(true), await ask(false)]).toMatchObject([{ isEmpty: true }, { isEmpty: false }])
  })
})

describe('append times', () => {
  const appended = (value: string): Uint8Array => {
    const records = [{ timestamp: 5, key: null, value: Buffer.from(value), headers: [] }]
    return encodeRecordBatch({ records: withAppendTime(records) })
  }
  const times = async (): Promise<readonly (number | undefined)[]> => {
    const { batches } = await one.fetches.read({ offset: 0, messagesMax: 100, bytesMax: 1_000_000 })
    return batches.map(appendTimeOf)
  }

  test('are stored with a log epoch that is marked, and the same within a term', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(appended('a'))
    await one.replica.leader().appends.produce(appended('b'))
    const { batches } = await one.fetches.read({ offset: 0, messagesMax: 100, bytesMax: 1_000_000 })
    const [first, second] = batches.map(logEpochOf)
    expect(first).toBeGreaterThanOrEqual(2 ** 52)
    expect(second).toBe(first)
  })

  test('never decrease, even if the clock goes back or the broker restarts', async () => {
    one = await SingleReplica.start()
    const start = one.clock.now()
    await one.replica.leader().appends.produce(appended('a'))
    one.clock.advance(-1000)
    await one.replica.leader().appends.produce(appended('b'))
    await eventually(() => expect(one.replica.flushedOffset).toBe(2))
    await one.close()
    await one.open()
    await one.replica.leader().appends.produce(appended('c'))
    one.clock.advance(3000)
    await one.replica.leader().appends.produce(appended('d'))
    expect(await times()).toEqual([start, start, start, start + 2000])
  })
})

describe('produce', () => {
  test('assigns consecutive offsets, and the same ones to a retried batch', async () => {
    one = await SingleReplica.start()
    expect(await one.replica.leader().appends.produce(batchOf(['a', 'b'], { sequence: 0 }))).toMatchObject({
      baseOffset: 0,
      duplicate: false,
    })
    expect(await one.replica.leader().appends.produce(batchOf(['c'], { sequence: 2 }))).toMatchObject({
      baseOffset: 2,
      duplicate: false,
    })
    expect(await one.replica.leader().appends.produce(batchOf(['a', 'b'], { sequence: 0 }))).toMatchObject({
      baseOffset: 0,
      duplicate: true,
    })
    expect(one.replica.nextOffset).toBe(3)
  })

  test('stores concurrent copies of a batch once', async () => {
    one = await SingleReplica.start()
    const responses = await Promise.all(
      Array.from({ length: 10 }, () => one.replica.leader().appends.produce(batchOf(['a'], { sequence: 0 }))),
    )
    expect(responses).toMatchObject(new Array(10).fill({ baseOffset: 0 }))
    expect(responses.filter((response) => 'duplicate' in response && !response.duplicate)).toHaveLength(1)
  })

  test('rejects a stale sequence number and a corrupt batch, and stores neither', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['new'], { sequence: 10 }))
    await expect(
      one.replica.leader().appends.produce(batchOf(['old'], { sequence: 4 })),
    ).rejects.toMatchObject({
      code: 'STALE_SEQUENCE',
    })
    const damaged = batchOf(['x'])
    damaged[damaged.length - 1]! ^= 1
    await expect(one.replica.leader().appends.produce(damaged)).rejects.toMatchObject({
      code: 'CORRUPT_BATCH',
    })
    expect(one.replica.nextOffset).toBe(1)
  })
})

describe('a retried produce', () => {
  const at = 1_700_000_000_000
  /** A batch from one write manager. Each write manager has its own producer id. */
  const batchUnderIds = (
    producerId: bigint,
    messages: readonly (readonly [string, number])[],
  ): Uint8Array => {
    const records = messages.map(([value]) => ({
      timestamp: at,
      key: null,
      value: new TextEncoder().encode(value),
      headers: [],
    }))
    const runs = messages.map(([, id], first) => ({ id: requestId(id), at, first, count: 1 }))
    return encodeRecordBatch({
      records: withDedupEntries(records, runs),
      producerId,
      producerEpoch: 0,
      baseSequence: 0,
    })
  }

  test('through another write manager stores nothing, and returns the original offsets', async () => {
    one = await SingleReplica.start()
    const first = one.replica.leader().appends.produce(
      batchUnderIds(1n, [
        ['a', 1],
        ['b', 2],
      ]),
    )
    // Both are in flight at the same time.
    const again = one.replica.leader().appends.produce(
      batchUnderIds(2n, [
        ['c', 3],
        ['b', 2],
      ]),
    )
    expect(await first).toMatchObject({ baseOffset: 0, duplicate: false })
    expect(await again).toEqual({ repeated: new Map([[1, { kind: 'stored', baseOffset: 1, at }]]) })
    expect(one.replica.nextOffset).toBe(2)
    expect(await one.replica.leader().appends.produce(batchUnderIds(3n, [['c', 3]]))).toMatchObject({
      baseOffset: 2,
    })
  })

  test('is recognised after a restart, whether or not it was flushed', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchUnderIds(1n, [['a', 1]]))
    await one.replica.leader().appends.produce(batchUnderIds(2n, [['b', 2]]))
    await eventually(() => expect(one.replica.flushedOffset).toBe(2))
    one.databaseFault = new Error('down')
    await one.replica.leader().appends.produce(batchUnderIds(3n, [['c', 3]]))
    await one.close()
    one.databaseFault = undefined
    await one.open()
    for (const id of [1, 2, 3])
      expect(
        await one.replica.leader().appends.produce(batchUnderIds(BigInt(10 + id), [['again', id]])),
      ).toEqual({
        repeated: new Map([[0, { kind: 'stored', baseOffset: id - 1, at }]]),
      })
  })

  test('resolveKeys reports the stored keys, and fences the others', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchUnderIds(1n, [['a', 1]]))
    const stored = { kind: 'stored', baseOffset: 0, at }
    expect(await one.replica.leader().appends.resolveKeys([requestId(1), requestId(2)])).toEqual([
      stored,
      { kind: 'fenced' },
    ])
    expect(await one.replica.leader().appends.resolveKeys([requestId(1)])).toEqual([stored])
    expect(await one.replica.leader().appends.produce(batchUnderIds(2n, [['late', 2]]))).toEqual({
      repeated: new Map([[0, { kind: 'fenced' }]]),
    })
    expect(one.replica.nextOffset).toBe(1)
  })

  test.each(['the database', 'the log'])(
    'keys that resolveKeys has fenced stay fenced after a restart from %s',
    async (source) => {
      one = await SingleReplica.start()
      await one.replica.leader().appends.produce(batchUnderIds(1n, [['a', 1]]))
      if (source === 'the log') one.databaseFault = new Error('down')
      await one.replica.leader().appends.resolveKeys([requestId(2), requestId(3)])
      await one.replica.leader().appends.resolveKeys([requestId(4)])
      // A batch triggers a flush. Cursors and keys alone are flushed only every five seconds.
      await one.replica
        .leader()
        .appends.produce(batchUnderIds(2n, [['b', 5]]))
        .catch(() => undefined)
      if (source === 'the database') await one.flushed()
      await one.close()
      one.databaseFault = undefined
      await one.open()
      for (const id of [2, 3, 4])
        expect(
          await one.replica.leader().appends.produce(batchUnderIds(BigInt(10 + id), [['late', id]])),
        ).toEqual({
          repeated: new Map([[0, { kind: 'fenced' }]]),
        })
      expect(one.replica.nextOffset).toBe(2)
    },
  )

  test('old idempotency keys expire', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchUnderIds(1n, [['a', 1]]))
    for (let minute = 0; minute < 9; minute++) one.replica.growOlder()
    await one.replica.leader().appends.produce(batchUnderIds(2n, [['b', 2]]))
    expect(await one.replica.leader().appends.produce(batchUnderIds(3n, [['a', 1]]))).toHaveProperty(
      'repeated',
    )
    one.replica.growOlder()
    expect(await one.replica.leader().appends.produce(batchUnderIds(4n, [['a', 1]]))).toMatchObject({
      baseOffset: 2,
    })
    expect(await one.replica.leader().appends.produce(batchUnderIds(5n, [['b', 2]]))).toHaveProperty(
      'repeated',
    )
  })
})

describe('consume', () => {
  test('delivers each message once to concurrent requests', async () => {
    one = await SingleReplica.start()
    const all = Array.from({ length: 200 }, (_, i) => `m${i}`)
    for (let i = 0; i < 200; i += 20)
      await one.replica.leader().appends.produce(batchOf(all.slice(i, i + 20)))
    const responses = await Promise.all(all.map(() => one.fetches.fetch(request())))
    expect(responses.flatMap(valuesOf).sort()).toEqual([...all].sort())
    const empty = await one.fetches.fetch(request())
    expect(empty).toMatchObject({ delivered: false, cursor: 200, end: 200, batches: [] })
  })

  test('returns the same messages to a retry, even a concurrent one', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a', 'b', 'c']))
    const id = requestId(9_000_000)
    const twice = await Promise.all([
      one.fetches.fetch(request({ requestId: id })),
      one.fetches.fetch(request({ requestId: id })),
    ])
    expect(twice.map(valuesOf)).toEqual([['a'], ['a']])
    expect(valuesOf(await one.fetches.fetch(request()))).toEqual(['b'])
    expect(valuesOf(await one.fetches.fetch(request({ requestId: id, lookupOnly: true })))).toEqual(['a'])
    const unknown = await one.fetches.fetch(request({ lookupOnly: true }))
    expect(unknown).toMatchObject({ delivered: false, batches: [] })
  })

  test('delivers requeued messages to the next request, unless a later attempt has them', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a', 'b', 'c', 'd']))
    const [first, second] = [requestId(7_000_001), requestId(7_000_002)]
    const fetch = (fields: Partial<FetchRequest>) => one.fetches.fetch(request(fields))
    const release = (id: string, attempt: number) =>
      one.fetches.requeue({ consumerId: 1, requestId: id, from: 0, attempt, orEarlier: false })
    expect(valuesOf(await fetch({ requestId: first, attempt: 10 }))).toEqual(['a'])
    expect(valuesOf(await fetch({ requestId: second, attempt: 20 }))).toEqual(['b'])
    await release(first, 10)
    await release(first, 10)
    expect(await one.fetches.offsets(1)).toMatchObject({ cursor: 0 })
    // A late fetch of the released attempt is rejected, because no client would receive its messages.
    await expect(fetch({ requestId: first, attempt: 10 })).rejects.toMatchObject({
      code: 'MANAGER_UNAVAILABLE',
      outcome: 'no',
    })
    expect(valuesOf(await fetch({ requestId: second, attempt: 30, lookupOnly: true }))).toEqual(['b'])
    await release(second, 20)
    expect(valuesOf(await fetch({ messagesMax: 4 }))).toEqual(['a'])
    expect(valuesOf(await fetch({ messagesMax: 4 }))).toEqual(['c', 'd'])
  })

  test('requeues each undelivered message once, however many deliveries followed', async () => {
    one = await SingleReplica.start()
    const all = Array.from({ length: 400 }, (_, i) => `m${i}`)
    await one.replica.leader().appends.produce(batchOf(all))
    const random = new SeededRandom(64)
    const lost: { readonly id: string; readonly from: number }[] = []
    const read: string[] = []
    const visit = async (id: string): Promise<void> => {
      const response = await one.fetches.fetch(request({ requestId: id, messagesMax: 2 }))
      const got = random.below(3)
      read.push(...valuesOf(response).slice(0, got))
      if (got < 2) lost.push({ id, from: got === 0 ? 0 : response.from + got })
    }
    await Promise.all(Array.from({ length: 200 }, (_, call) => visit(requestId(8_000_000 + call))))
    // In any order, and some twice.
    const releases = [...lost, ...lost.slice(0, 20)].sort(() => random.below(3) - 1)
    await Promise.all(
      releases.map(({ id, from }) =>
        one.fetches.requeue({ consumerId: 1, requestId: id, from, attempt: 1, orEarlier: false }),
      ),
    )
    for (;;) {
      const values = valuesOf(await one.fetches.fetch(request({ messagesMax: 50 })))
      if (values.length === 0) break
      read.push(...values)
    }
    expect(read).toHaveLength(all.length)
    expect(new Set(read)).toEqual(new Set(all))
  })

  test.each([
    ['tracked', 0],
    ['evicted', 79],
  ])(
    'rejects a lower attempt than the holder of a %s delivery, and names the holder',
    async (_state, count) => {
      one = await SingleReplica.start()
      await one.replica.leader().appends.produce(batchOf(Array.from({ length: 100 }, (_, i) => `m${i}`)))
      const id = requestId(8_300_000)
      await one.fetches.fetch(request({ requestId: id, attempt: 20 }))
      await Promise.all(Array.from({ length: count }, () => one.fetches.fetch(request())))
      await expect(one.fetches.fetch(request({ requestId: id, attempt: 10 }))).rejects.toMatchObject({
        code: 'MANAGER_UNAVAILABLE',
        outcome: 'no',
      })
      const requeue = { consumerId: 1, requestId: id, from: 0, attempt: 10, orEarlier: true }
      expect(await one.fetches.requeue(requeue)).toEqual({ supersededBy: 20 })
      await one.fetches.fetch(request({ requestId: id, attempt: 30, lookupOnly: true }))
      expect(valuesOf(await one.fetches.fetch(request({ requestId: id, attempt: 30 })))).toEqual(['m0'])
    },
  )

  test('does not redeliver messages from before a seek', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(Array.from({ length: 100 }, (_, i) => `m${i}`)))
    const first = requestId(8_100_000)
    await one.fetches.fetch(request({ requestId: first }))
    await Promise.all(Array.from({ length: 79 }, () => one.fetches.fetch(request())))
    const target = { kind: 'offset', offset: 90 } as const
    await one.fetches.seek({ consumerId: 1, requestId: requestId(8_100_001), target })
    await one.fetches.requeue({ consumerId: 1, requestId: first, from: 0, attempt: 1, orEarlier: false })
    expect(valuesOf(await one.fetches.fetch(request({ messagesMax: 2 })))).toEqual(['m90', 'm91'])
  })

  test('delivers nothing to an attempt after a later one has looked the request up', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a']))
    const id = requestId(7_000_003)
    const fetch = (fields: Partial<FetchRequest>) => one.fetches.fetch(request(fields))
    expect(await fetch({ requestId: id, attempt: 2, lookupOnly: true })).toMatchObject({ delivered: false })
    const late = { code: 'MANAGER_UNAVAILABLE', outcome: 'no' }
    await expect(fetch({ requestId: id, attempt: 1 })).rejects.toMatchObject(late)
    await expect(fetch({ requestId: id, attempt: 1, lookupOnly: true })).rejects.toMatchObject(late)
    expect(valuesOf(await fetch({ requestId: id, attempt: 2 }))).toEqual(['a'])
    // Nor does it requeue a delivery that the later attempt holds or has already released.
    const release = (attempt: number) =>
      one.fetches.requeue({ consumerId: 1, requestId: id, from: 0, attempt, orEarlier: true })
    await release(1)
    expect(await one.fetches.offsets(1)).toMatchObject({ cursor: 1 })
    await release(2)
    expect(await one.fetches.offsets(1)).toMatchObject({ cursor: 0 })
    await expect(fetch({ requestId: id, attempt: 1, lookupOnly: true })).rejects.toMatchObject(late)
  })

  test('with manual acknowledgement moves the cursor only on an ack', async () => {
    one = await SingleReplica.start()
    await one.replica.leader().appends.produce(batchOf(['a', 'b']))
    const look = () => one.fetches.fetch(request({ autoAck: false }))
    expect(valuesOf(await look())).toEqual(['a'])
    expect(valuesOf(await look())).toEqual(['a'])
    const seek = (kind: 'acknowledge' | 'offset', offset: number) =>
      one.fetches.seek({
        consumerId: 1,
        requestId: requestId(nextRequest++),
        target: { kind, offset },
      })
    expect(await seek('acknowledge', 1)).toBe(1)
    expect(valuesOf(await look())).toEqual(['b'])
    expect(await seek('acknowledge', 0)).toBe(1)
    expect(await seek('offset', 0)).toBe(0)
    await expect(seek('offset', 3)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  })

  test('delivers nothing to a request that was abandoned during its database read', async () => {
    one = await SingleReplica.start({ ...LIMITS, recentBytesMax: 0 })
    await one.replica.leader().appends.produce(batchOf(['a', 'b']))
    await eventually(() => expect(one.replica.recent.firstOffset).toBeUndefined())
    const slow = request({ requestId: requestId(90), messagesMax: 1 })
    const given = one.fetches.fetch(slow)
    const { consumerId, requestId: id, attempt } = slow
    const back = one.fetches.requeue({
      consumerId,
      requestId: id,
      attempt,
      from: 0,
      orEarlier: false,
    })
    await expect(given).rejects.toMatchObject({ code: 'MANAGER_UNAVAILABLE' })
    await back
    expect(valuesOf(await one.fetches.fetch(request()))).toEqual(['a'])
  })

  test('reads from the database what memory no longer holds', async () => {
    one = await SingleReplica.start({ ...LIMITS, recentBytesMax: 0 })
    const all = Array.from({ length: 50 }, (_, i) => `m${i}`)
    await one.replica.leader().appends.produce(batchOf(all))
    await eventually(() => expect(one.replica.recent.firstOffset).toBeUndefined())
    expect(valuesOf(await one.fetches.fetch(request({ messagesMax: 3 })))).toEqual(all.slice(0, 3))
    const rest = await Promise.all([1, 2, 3].map(() => one.fetches.fetch(request({ messagesMax: 20 }))))
    expect(rest.flatMap(valuesOf).sort()).toEqual(all.slice(3).sort())
  })
})

describe('an unflushed message that was evicted from memory', () => {
  const LITTLE = { ...LIMITS, recentBytesMax: 0, heldBytesMax: 0 }
  const values = Array.from({ length: 60 }, (_, i) => `m${i}`)
  const time = 1_700_000_000_000

  /** Twenty batches of three with distinct timestamps, interleaved with cursor entries. */
  async function pagedOut(): Promise<void> {
    one = await SingleReplica.start(LITTLE)
    one.databaseFault = new Error('down')
    for (let at = 0; at < values.length; at += 3) {
      const records = values.slice(at, at + 3).map((value) => ({
        timestamp: time + at,
        key: null,
        value: new TextEncoder().encode(value),
        headers: [],
      }))
      await one.replica.leader().appends.produce(encodeRecordBatch({ records }))
      if (at % 9 === 0) await one.fetches.fetch(request({ consumerId: 9 }))
    }
    expect(one.replica.flushedOffset).toBe(0)
    expect(one.replica.recent.read(0, 1)).toBeUndefined()
    expect(one.replica.recent.read(59, 1)).toBeUndefined()
  }

  const readAll = async (): Promise<string[]> => {
    const consumerId = nextRequest
    const read: string[] = []
    while (read.length < values.length)
      read.push(...valuesOf(await one.fetches.fetch(request({ consumerId, messagesMax: 7 }))))
    return read
  }

  test('is read from the log, also after a restart, and written to the database from there', async () => {
    await pagedOut()
    expect(await readAll()).toEqual(values)
    await one.close()
    await one.open(LITTLE)
    expect(one.replica.flushedOffset).toBe(0)
    expect(await readAll()).toEqual(values)
    one.databaseFault = undefined
    await eventually(() => expect(one.replica.flushedOffset).toBe(60))
    expect(await one.messagesInDatabase()).toEqual(values)
    expect(one.replica.recent.firstOffset).toBeUndefined()
    expect(await readAll()).toEqual(values)
  })

  test('is not read forever from a closed replica', async () => {
    await pagedOut()
    const { replica, reader } = one
    one.databaseFault = undefined
    await eventually(() => expect(replica.flushedOffset).toBe(60))
    replica.close()
    const reading = reader.batchesAt(replica, 0, { messagesMax: 1, bytesMax: 1 })
    await expect(reading).rejects.toMatchObject({ code: 'NOT_LEADER' })
  })

  test('is found by its timestamp', async () => {
    await pagedOut()
    const at = (ms: number) =>
      one.fetches.seek({
        consumerId: 1,
        requestId: requestId(nextRequest++),
        target: { kind: 'time', ms },
      })
    expect(await at(0)).toBe(0)
    expect(await at(time + 3)).toBe(3)
    expect(await at(time + 4)).toBe(6)
    expect(await at(time + 57)).toBe(57)
    expect(await at(time + 58)).toBe(60)
  })

  test('is read from the database if the log is truncated during the read', async () => {
    await pagedOut()
    const reader = new PartitionReader({
      readBatches: async (...question) => {
        expect(one.replica.flushedOffset).toBe(60)
        return one.stores.batches.read(...question)
      },
      offsetAtTime: (...question) => one.stores.partitions.offsetAtTime(...question),
    })
    const { replica } = one
    const paged = replica.recent.pagedOut(0, 1)!
    one.databaseFault = undefined
    await eventually(() => expect(replica.flushedOffset).toBe(60))
    one.freeLog()
    await expect(replica.withBytes(paged)).rejects.toThrow(WalRangeError)
    replica.recent.pagedOut = () => paged
    const range = await reader.read(replica, 0, { messagesMax: 60, bytesMax: 1_000_000 })
    expect(range).toMatchObject({ from: 0, to: 60 })
    replica.recent.atTime = () => paged[0]
    expect(await reader.offsetAtTime(replica, time + 4)).toBe(6)
  })
})

describe('deleted messages', () => {
  const values = Array.from({ length: 10 }, (_, i) => `m${i}`)

  /** Ten messages in batches of one, the first six of them deleted. */
  async function trimmed(recentBytesMax: number): Promise<void> {
    one = await SingleReplica.start({ ...LIMITS, recentBytesMax })
    await one.usePostgres()
    for (const value of values) await one.replica.leader().appends.produce(batchOf([value]))
    await eventually(() => expect(one.replica.flushedOffset).toBe(10))
    const first = await one.fetches.fetch(request({ messagesMax: 2, requestId: requestId(77) }))
    expect(valuesOf(first)).toEqual(['m0', 'm1'])
    await one.replica.leader().trim(6)
  }

  test.each([
    ['memory', 1_000_000],
    ['the database', 0],
  ])('are no longer in %s, and a lagging consumer is told their number', async (_where, recentBytesMax) => {
    await trimmed(recentBytesMax)
    const id = requestId(78)
    const next = await one.fetches.fetch(request({ requestId: id }))
    expect(valuesOf(next)).toEqual(['m6'])
    expect(next).toMatchObject({ from: 6, skipped: 4, logStart: 6, cursor: 7 })
    const again = await one.fetches.fetch(request({ requestId: id }))
    expect(again).toMatchObject({ from: 6, to: 7, skipped: 4 })
    expect(await one.fetches.fetch(request())).toMatchObject({ from: 7, skipped: 0 })
    await one.flushed()
    expect(await one.messagesInDatabase()).toEqual(values.slice(6))
    await one.close()
    await one.open({ ...LIMITS, recentBytesMax })
    expect(one.replica.logStart).toBe(6)
    expect(await one.fetches.fetch(request({ consumerId: 2 }))).toMatchObject({
      from: 6,
      skipped: 6,
    })
  })

  test('are not redelivered to a retry, which receives the later messages and a report of the loss', async () => {
    await trimmed(1_000_000)
    const repeat = () => one.fetches.fetch(request({ requestId: requestId(77), messagesMax: 2 }))
    const again = await repeat()
    expect(valuesOf(again)).toEqual(['m6', 'm7'])
    expect(again).toMatchObject({ skipped: 6, delivered: true })
    expect(await repeat()).toMatchObject({ from: 6, to: 8, skipped: 6 })
    expect(await one.fetches.fetch(request())).toMatchObject({ from: 8, skipped: 0 })
  })

  test.each([6, 8])('are reported to a retry that allows no gap, %i of them', async (start) => {
    await trimmed(1_000_000)
    const strict = { skipDeleted: false, requestId: requestId(79), messagesMax: 2 }
    await one.fetches.seek({
      consumerId: 1,
      requestId: requestId(nextRequest++),
      target: { kind: 'offset', offset: 6 },
    })
    const first = await one.fetches.fetch(request(strict))
    expect(valuesOf(first)).toEqual(['m6', 'm7'])
    await one.replica.leader().trim(start + 1)
    for (const more of [{}, { requestId: requestId(nextRequest++) }])
      await expect(one.fetches.fetch(request({ ...strict, ...more }))).rejects.toMatchObject({
        code: 'OFFSET_OUT_OF_RANGE',
      })
  })

  test('do not make a retry rewind a cursor that has moved since', async () => {
    await trimmed(1_000_000)
    await one.fetches.seek({
      consumerId: 1,
      requestId: requestId(nextRequest++),
      target: { kind: 'acknowledge', offset: 8 },
    })
    const again = await one.fetches.fetch(request({ requestId: requestId(77) }))
    expect(again).toMatchObject({ batches: [], cursor: 8 })
  })

  test('are an error for a consumer that does not skip them, until it seeks', async () => {
    await trimmed(1_000_000)
    for (const autoAck of [true, false])
      await expect(one.fetches.fetch(request({ skipDeleted: false, autoAck }))).rejects.toMatchObject({
        code: 'OFFSET_OUT_OF_RANGE',
      })
    const seek = (offset: number) =>
      one.fetches.seek({
        consumerId: 1,
        requestId: requestId(nextRequest++),
        target: { kind: 'offset', offset },
      })
    await expect(seek(5)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    await seek(6)
    expect(valuesOf(await one.fetches.fetch(request({ skipDeleted: false })))).toEqual(['m6'])
  })

  test('can be acknowledged if they were read before, and the others are reported as lost', async () => {
    await trimmed(1_000_000)
    const acknowledged = one.fetches.seek({
      consumerId: 1,
      requestId: requestId(nextRequest++),
      target: { kind: 'acknowledge', offset: 4 },
    })
    expect(await acknowledged).toBe(4)
    const look = await one.fetches.fetch(request({ autoAck: false }))
    expect(look).toMatchObject({ from: 6, skipped: 2, delivered: false })
  })

  test('are reported with the next message if the partition was emptied', async () => {
    await trimmed(0)
    await one.replica.leader().trim(10)
    expect(await one.fetches.fetch(request())).toMatchObject({ batches: [], skipped: 0 })
    await one.replica.leader().appends.produce(batchOf(['new']))
    const next = await one.fetches.fetch(request())
    expect(valuesOf(next)).toEqual(['new'])
    expect(next.skipped).toBe(8)
  })

  test('are never delivered by a concurrent read, in any interleaving', async () => {
    one = await SingleReplica.start({ ...LIMITS, recentBytesMax: 0 })
    for (let i = 0; i < 100; i++) await one.replica.leader().appends.produce(batchOf([`m${i}`]))
    await eventually(() => expect(one.replica.flushedOffset).toBe(100))
    const reads = Array.from({ length: 40 }, async (_, i) => {
      if (i % 4 === 0) await one.replica.leader().trim(i * 2)
      const startBefore = one.replica.logStart
      const response = await one.fetches.fetch(request({ messagesMax: 3 }))
      expect(response.from).toBeGreaterThanOrEqual(startBefore)
      return { count: response.to - response.from, skipped: response.skipped }
    })
    const given = await Promise.all(reads)
    const total = given.reduce((sum, { count, skipped }) => sum + count + skipped, 0)
    const end = await one.fetches.fetch(request({ lookupOnly: true }))
    expect(total).toBe(one.replica.consumers.unread(1).position)
    expect(end.cursor).toBe(Math.max(total, one.replica.logStart))
  })
})

test('a broker with a full disk rejects messages with the reason, and still serves reads', async () => {
  let shortage: string | undefined
  one = await SingleReplica.start({ ...LIMITS, diskShortage: () => shortage })
  await one.replica.leader().appends.produce(batchOf(['a']))
  expect(await one.fetches.offsets(0)).toMatchObject({ end: 1, takesMessages: true })
  shortage = 'the disk is full'
  const rejection = { code: 'OVERLOADED', retriable: true, outcome: 'no', message: shortage }
  await expect(one.replica.leader().appends.produce(batchOf(['b']))).rejects.toMatchObject(rejection)
  expect(await one.fetches.offsets(0)).toMatchObject({ end: 1, takesMessages: false })
  expect((await one.fetches.fetch(request())).to).toBe(1)
  shortage = undefined
  expect(await one.replica.leader().appends.produce(batchOf(['c']))).toMatchObject({ baseOffset: 1 })
})

test('cancellations continue until the flush backlog is twice its limit', async () => {
  one = await SingleReplica.start({ ...LIMITS, unflushedBytesMax: 2000 })
  one.databaseFault = new Error('down')
  const { appends } = one.replica.leader()
  const batch = () => batchOf(['x'.repeat(2500)])
  const cancel = () => appends.produce(batch(), 'quorum', undefined, false, 'cancellations')
  await appends.produce(batch())
  await expect(appends.produce(batch())).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(await cancel()).toMatchObject({ baseOffset: 1 })
  await expect(cancel()).rejects.toMatchObject({ code: 'OVERLOADED' })
})

describe('the database', () => {
  test('that fails causes OVERLOADED only at the backlog limit, and has every message once after it recovers', async () => {
    one = await SingleReplica.start({ ...LIMITS, unflushedBytesMax: 2000 })
    one.databaseFault = new Error('down')
    const acknowledged: string[] = []
    for (let i = 0; ; i++) {
      try {
        await one.replica.leader().appends.produce(batchOf([`m${i}`]))
        acknowledged.push(`m${i}`)
      } catch (error) {
        expect(error).toMatchObject({ code: 'OVERLOADED', retriable: true })
        break
      }
    }
    expect(acknowledged.length).toBeGreaterThan(10)
    one.databaseFault = undefined
    await eventually(async () =>
      expect((await one.messagesInDatabase()).sort()).toEqual([...acknowledged].sort()),
    )
    expect(await one.replica.leader().appends.produce(batchOf(['after']))).toMatchObject({
      baseOffset: acknowledged.length,
    })
  })

  test.each([
    ['was emptied', () => one.emptyDatabase()],
    ['went back', () => one.shiftDatabase(-1)],
    ['was written to by another', () => one.shiftDatabase(5)],
  ])('that %s is detected by the next flush, which writes nothing', async (_what, spoil) => {
    one = await SingleReplica.start()
    await one.usePostgres()
    await one.replica.leader().appends.produce(batchOf(['a']))
    await eventually(() => expect(one.replica.flushedOffset).toBe(1))
    await spoil()
    await one.replica.leader().appends.produce(batchOf(['b']))
    await eventually(() => expect(one.stale).toEqual([one.replica]))
    await eventually(() => expect(one.flusher.unflushedBytes).toBe(0))
    expect(await one.messagesInDatabase()).not.toContain('b')
    expect(one.flusher.failing).toBe(false)
  })

  test.each(['with nothing in the database', 'with everything in the database'])(
    'after a restart %s messages, cursors and sequences are as they were',
    async (name) => {
      one = await SingleReplica.start()
      if (name === 'with nothing in the database') one.databaseFault = new Error('down')
      for (let i = 0; i < 20; i++)
        await one.replica.leader().appends.produce(batchOf([`m${i}`], { sequence: i }))
      const id = requestId(8_000_000)
      expect(valuesOf(await one.fetches.fetch(request({ requestId: id, messagesMax: 5 })))).toHaveLength(5)
      if (one.databaseFault === undefined) await eventually(() => expect(one.replica.flushedOffset).toBe(20))
      await one.close()
      one.databaseFault = undefined
      await one.open()
      expect(one.replica.nextOffset).toBe(20)
      expect(await one.replica.leader().appends.produce(batchOf(['m19'], { sequence: 19 }))).toMatchObject({
        baseOffset: 19,
        duplicate: true,
      })
      expect(valuesOf(await one.fetches.fetch(request({ requestId: id, messagesMax: 5 })))).toEqual([
        'm0',
        'm1',
        'm2',
        'm3',
        'm4',
      ])
      expect(valuesOf(await one.fetches.fetch(request()))).toEqual(['m5'])
      await eventually(async () => expect(await one.messagesInDatabase()).toHaveLength(20))
    },
  )
})
