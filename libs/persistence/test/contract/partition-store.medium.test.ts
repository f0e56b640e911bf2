import { describe, expect, test } from '@jest/globals'
import { decodeRecords, verifyRecordBatch } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { DedupKeys, DUPLICATE_WINDOW_CALLS, type FencedKey, type PartitionDelta } from '@sluice/partition'
import { StaleDeltaError, type Stores } from '@sluice/persistence'
import { sql } from 'kysely'
import { PartitionStore } from '../../src/partition-state/partition-store.js'
import { BASE_TIME, batchAt, delta, record } from '../delta.js'
import { storeContract } from './store-contract.js'

let stores: Stores

const { onBoth, onPostgres, postgres } = storeContract((empty) => {
  stores = empty
})

function flush(...deltas: PartitionDelta[]): Promise<void> {
  return stores.partitions.flush(deltas)
}

async function counts(): Promise<{ batches: number; states: number; cursors: number }> {
  const states = [...(await stores.partitions.loadAll([2, 3])).values()]
  const batches = await Promise.all([2, 3].map((groupId) => stores.batches.read(groupId, 0, 1e6)))
  return {
    batches: batches.flat().length,
    states: states.length,
    cursors: states.flatMap(({ cursors }) => cursors).length,
  }
}

const key = (n: number, end = 0): FencedKey => ({ id: n.toString(16).padStart(32, '0'), end })
const keys = (from: number, count: number): FencedKey[] =>
  Array.from({ length: count }, (_, i) => key(from + i))
const age = (minutes: number): Promise<unknown> =>
  sql`UPDATE fenced_keys SET fenced_at = fenced_at - ${minutes} * interval '1 minute'`.execute(postgres().db)

onBoth(() => {
  describe('a partition', () => {
    test('that was never flushed has nothing to load', async () => {
      expect(await stores.partitions.load(2)).toBeUndefined()
      expect(await stores.batches.read(2, 0, 1_000)).toEqual([])
      expect(await stores.partitions.offsetAtTime(2, 0)).toBeUndefined()
      await flush()
    })

    test('loads as it was flushed, the newest rows winning', async () => {
      const deliveries = [{ requestId: 'ab'.repeat(16), from: 0, to: 2 }]
      const huge = 9_223_372_036_854_775_807n
      const batches = [{ sequence: 0, count: 2, baseOffset: 0 }]
      await flush(
        delta({
          appliedIndex: 5,
          batches: [batchAt(0, [record('a'), record('b')])],
          cursors: [
            { consumerId: 7, cursor: 1, grants: [] },
            { consumerId: 8, cursor: 2, grants: deliveries },
          ],
          sequences: {
            removed: [],
            changed: [
              { producerId: 1n, epoch: 0, lastSequence: 1, batches, at: BASE_TIME },
              { producerId: huge, epoch: 3, lastSequence: 2_147_483_647, batches: [], at: BASE_TIME },
            ],
          },
        }),
      )
      await flush(
        delta({
          previousIndex: 5,
          appliedIndex: 9,
          appliedTerm: 4,
          nextOffset: 2,
          cursors: [{ consumerId: 7, cursor: 2, grants: deliveries }],
          sequences: {
            changed: [{ producerId: 2n, epoch: 1, lastSequence: 0, batches: [], at: BASE_TIME + 1 }],
            removed: [1n, 99n],
          },
        }),
      )
      expect(await stores.partitions.load(2)).toEqual({
        appliedIndex: 9,
        appliedTerm: 4,
        nextOffset: 2,
        logStart: 0,
        dedupEntries: [],
        cursors: [
          { consumerId: 7, cursor: 2, grants: deliveries },
          { consumerId: 8, cursor: 2, grants: deliveries },
        ],
        sequences: [
          { producerId: 2n, epoch: 1, lastSequence: 0, batches: [], at: BASE_TIME + 1 },
          { producerId: huge, epoch: 3, lastSequence: 2_147_483_647, batches: [], at: BASE_TIME },
        ],
      })
    })
  })

  describe('fenced idempotency keys', () => {
    test('are loaded in the order of the log, each partition with its own', async () => {
      await flush(delta({ fenced: [key(1), key(2, 7)] }), delta({ groupId: 3 }))
      await flush(delta({ previousIndex: 1, fenced: [key(3, 2 ** 40)] }))
      expect((await stores.partitions.load(2))!.fenced).toEqual([key(1), key(2, 7), key(3, 2 ** 40)])
      expect(await stores.partitions.load(3)).not.toHaveProperty('fenced')
    })

    test('are loaded only as far as a partition remembers them', async () => {
      await flush(delta({ fenced: keys(0, 10) }))
      await flush(delta({ previousIndex: 1, fenced: keys(10, DUPLICATE_WINDOW_CALLS - 5) }))
      await flush(delta({ previousIndex: 2, fenced: keys(DUPLICATE_WINDOW_CALLS + 5, 3) }))
      expect((await stores.partitions.load(2))!.fenced).toEqual(keys(8, DUPLICATE_WINDOW_CALLS))
    })
  })

  describe('flushing', () => {
    test('writes many partitions in one transaction', async () => {
      const groups = Array.from({ length: 20 }, (_, i) => i + 2)
      await flush(
        ...groups.map((groupId) =>
          delta({ groupId, number: groupId, batches: [batchAt(0, [record(`of ${groupId}`)])] }),
        ),
      )
      for (const groupId of groups) {
        const [bytes] = await stores.batches.read(groupId, 0, 1)
        expect(Buffer.from(decodeRecords(bytes!)[0]!.value!).toString()).toBe(`of ${groupId}`)
      }
    })

    test('the same delta again changes nothing', async () => {
      const first = delta({
        batches: [batchAt(0, [record('a')])],
        cursors: [{ consumerId: 1, cursor: 1, grants: [] }],
      })
      await flush(first)
      await flush(first)
      expect(await counts()).toEqual({ batches: 1, states: 1, cursors: 1 })
    })

    test('skips the stored deltas, and writes the new ones', async () => {
      const first = delta({ batches: [batchAt(0, [record('a')])] })
      await flush(first)
      await flush(first, delta({ groupId: 3, batches: [batchAt(0, [record('b')])] }))
      expect(await counts()).toMatchObject({ batches: 2, states: 2 })
    })

    test.each([
      ['a delta is missing before it', delta({ previousIndex: 4, appliedIndex: 6 })],
      ['it was overtaken', delta({ previousIndex: 0, appliedIndex: 1 })],
      ['it overlaps what is stored', delta({ previousIndex: 1, appliedIndex: 7 })],
    ])('writes nothing at all when %s', async (_case, stale) => {
      await flush(delta({ appliedIndex: 3, batches: [batchAt(0, [record('a')])] }))
      const other = delta({
        groupId: 3,
        batches: [batchAt(0, [record('b')])],
        cursors: [{ consumerId: 1, cursor: 1, grants: [] }],
      })
      const failure = await flush(other, stale).catch((error: unknown) => error)
      expect(failure).toBeInstanceOf(StaleDeltaError)
      expect(failure).toMatchObject({ groupId: 2 })
      expect(await counts()).toEqual({ batches: 1, states: 1, cursors: 0 })
    })

    test('loads bytes that are not in memory one statement at a time', async () => {
      const value = new Uint8Array(1024 * 1024)
      const batches = Array.from({ length: 8 }, (_, i) => batchAt(i, [record(value)], i + 1))
      const paged = batches.map((batch, i) => (i % 2 === 0 ? { ...batch, bytes: undefined } : batch))
      const loads: number[][] = []
      const other = batchAt(0, [record('other')])
      await stores.partitions.flush(
        [
          delta({ batches: paged, appliedIndex: 8 }),
          delta({ groupId: 3, batches: [{ ...other, bytes: undefined }] }),
        ],
        (groupId, asked) => {
          loads.push(asked.map(({ index }) => index))
          return Promise.resolve(groupId === 3 ? [other] : asked.map(({ index }) => batches[index - 1]!))
        },
      )
      expect(loads.map(({ length }) => length)).toEqual([3, 3, 2, 1])
      expect(loads.slice(0, 3).flat()).toEqual(batches.map(({ index }) => index))
      const stored = await stores.batches.read(2, 0, Number.MAX_SAFE_INTEGER)
      expect(Buffer.concat(stored).equals(Buffer.concat(batches.map(({ bytes }) => bytes)))).toBe(true)
      expect(await stores.batches.read(3, 0, 1)).toHaveLength(1)
    })

    test('rolls back if a load fails', async () => {
      const broken = { ...batchAt(0, [record('a')]), bytes: undefined }
      const failure = new Error('the log cannot be read')
      await expect(
        stores.partitions.flush([delta({ batches: [broken] })], () => Promise.reject(failure)),
      ).rejects.toBe(failure)
      await expect(stores.partitions.flush([delta({ batches: [broken] })])).rejects.toThrow('in memory')
      expect(await counts()).toEqual({ batches: 0, states: 0, cursors: 0 })
    })

    test('a first delta must begin at the beginning', async () => {
      await expect(flush(delta({ previousIndex: 1 }))).rejects.toThrow(StaleDeltaError)
      expect(await counts()).toEqual({ batches: 0, states: 0, cursors: 0 })
    })

    test('of two writers of the first delta one wins, and they agree', async () => {
      const mine = delta({ appliedIndex: 1, batches: [batchAt(0, [record('mine')])] })
      const theirs = delta({ appliedIndex: 2, batches: [batchAt(0, [record('theirs'), record('too')])] })
      const results = await Promise.allSettled([
        stores.partitions.flush([mine]),
        stores.partitions.flush([theirs]),
      ])
      expect(results.map((result) => result.status).sort()).toEqual(['fulfilled', 'rejected'])
      expect(results.find((result) => result.status === 'rejected')!.reason).toBeInstanceOf(StaleDeltaError)
      const snapshot = (await stores.partitions.load(2))!
      const [bytes] = await stores.batches.read(2, 0, 1)
      expect(decodeRecords(bytes!)).toHaveLength(snapshot.nextOffset)
    })

    test('a batch whose base offset differs from its row’s is a bug', async () => {
      const wrong = { ...batchAt(0, [record('a')]), baseOffset: 5, lastOffset: 5 }
      await expect(flush(delta({ batches: [wrong] }))).rejects.toThrow('the offset it carries')
    })

    test('accepts batches that need several statements', async () => {
      const value = new Uint8Array(6 * 1024 * 1024)
      const batches = [0, 1, 2, 3].map((offset) => batchAt(offset, [record(value)]))
      await flush(delta({ batches }))
      expect(await stores.batches.read(2, 0, 1e9)).toHaveLength(4)
    })
  })

  describe('reading batches', () => {
    test('starts with the batch that contains the offset, and returns its bytes', async () => {
      const batches = [
        batchAt(0, [record('a'), record('b')], 1),
        batchAt(2, [record('c')], 2),
        batchAt(3, [record('d'), record('e'), record('f')], 3),
      ]
      await flush(delta({ batches, appliedIndex: 3 }))
      const bytes = batches.map((batch) => Buffer.from(batch.bytes))
      expect(await stores.batches.read(2, 0, 1e6)).toEqual(bytes)
      expect(await stores.batches.read(2, 1, 1e6)).toEqual(bytes)
      expect(await stores.batches.read(2, 2, 1e6)).toEqual(bytes.slice(1))
      expect(await stores.batches.read(2, 5, 1e6)).toEqual(bytes.slice(2))
      expect(await stores.batches.read(2, 6, 1e6)).toEqual([])
      for (const stored of await stores.batches.read(2, 0, 1e6)) verifyRecordBatch(stored)
    })

    test('stays within the limit, but returns at least one batch', async () => {
      const batches = [0, 1, 2, 3].map((offset) => batchAt(offset, [record('x'.repeat(100))]))
      await flush(delta({ batches }))
      const size = batches[0]!.bytes.length
      for (const [bytesMax, count] of [
        [0, 1],
        [size, 1],
        [2 * size - 1, 1],
        [2 * size, 2],
        [4 * size, 4],
      ] as const) {
        expect(await stores.batches.read(2, 0, bytesMax)).toHaveLength(count)
      }
    })

    test('starts with the first retained batch if the offset is before it', async () => {
      const batches = [0, 1].map((offset) => batchAt(offset, [record('x')]))
      await flush(delta({ batches }))
      await flush(delta({ previousIndex: 1, nextOffset: 2, logStart: 1 }))
      expect(await stores.batches.read(2, 0, 1e6)).toEqual([Buffer.from(batches[1]!.bytes)])
    })
  })

  describe('the offset at a time', () => {
    test('is that of the first message at or after it, also where times go back', async () => {
      const at = (seconds: number) => record('x', { timestamp: BASE_TIME + seconds * 1_000 })
      const batches = [
        batchAt(0, [at(10), at(12)]),
        batchAt(2, [at(5), at(6)]),
        batchAt(4, [at(20), at(15), at(30)]),
        batchAt(7, [at(1)]),
      ]
      await flush(delta({ batches: batches.slice(0, 2) }))
      await flush(delta({ previousIndex: 1, batches: batches.slice(2) }))
      const all = [10, 12, 5, 6, 20, 15, 30, 1]
      for (const seconds of [-1, 0, 1, 5, 10, 11, 12, 12.5, 13, 20, 21, 30]) {
        const expected = all.findIndex((second) => second >= seconds)
        expect(await stores.partitions.offsetAtTime(2, BASE_TIME + seconds * 1_000)).toBe(expected)
      }
      expect(await stores.partitions.offsetAtTime(2, BASE_TIME + 30_001)).toBeUndefined()
      expect(await stores.partitions.offsetAtTime(2, Infinity)).toBeUndefined()
      expect(await stores.partitions.offsetAtTime(2, -Infinity)).toBe(0)
      await expect(stores.partitions.offsetAtTime(2, NaN)).rejects.toThrow(
        'the timestamp to search for is not NaN',
      )
    })

    test('is not that of a message dated ahead by a version that kept such times', async () => {
      const now = BASE_TIME + 30_000
      const at = (seconds: number) => record('x', { timestamp: BASE_TIME + seconds * 1_000 })
      const seconds = [10, 12, 1e7, 14, 16]
      await flush(delta({ batches: seconds.map((second, i) => batchAt(i, [at(second)], i + 1)) }))
      await flush(delta({ previousIndex: 1, batches: [batchAt(5, [at(18)])] }))
      for (const [second, expected] of [
        [9, 0],
        [11, 1],
        [13, 3],
        [15, 4],
        [17, 5],
        [19, undefined],
      ] as const)
        expect(await stores.partitions.offsetAtTime(2, BASE_TIME + second * 1_000, now)).toBe(expected)
    })
  })

  test('dedup keys are appended, and their rows are deleted once they have expired', async () => {
    const keys = new DedupKeys()
    for (const offset of [0, 1, 2]) {
      const keyHash = String(offset + 1).repeat(32)
      keys.add([{ id: keyHash, keyHash, at: 0, first: 0, count: 1 }], offset, offset)
      if (offset === 2) keys.expire(0)
      await flush(delta({ previousIndex: offset, dedupKeys: keys.drain()! }))
    }
    const loaded = new DedupKeys((await stores.partitions.load(2))!.dedupKeys)
    expect(['1', '2', '3'].map((digit) => loaded.find(digit.repeat(32), -1)?.kind)).toEqual([
      undefined,
      'stored',
      'stored',
    ])
  })

  test('held keys are replaced and removed, and load oldest first', async () => {
    const delayed = (digit: string, offset: number) => ({
      hash: digit.repeat(32),
      offset,
      at: 2e12,
      appendedAt: 1e12,
    })
    const changed = [
      { ...delayed('c', 2), isCancelled: true as const },
      { ...delayed('a', 3), group: 'workers', consumerId: 7, key: 2 ** 32 - 1 },
      { ...delayed('d', 4), ticketOf: 'a'.repeat(32) },
    ]
    await flush(delta({ previousIndex: 0, heldKeys: { changed: ['a', 'b', 'c'].map(delayed), removed: [] } }))
    await flush(delta({ previousIndex: 1, heldKeys: { changed, removed: ['b'.repeat(32)] } }))
    expect((await stores.partitions.load(2))!.heldKeys).toEqual(changed)
  })
})

onPostgres(() => {
  describe('old fenced idempotency keys', () => {
    test('are forgotten after ten minutes, and deleted with the next ones', async () => {
      await flush(delta({ fenced: [key(1)] }))
      await age(9)
      await flush(delta({ previousIndex: 1, fenced: [key(2)] }))
      await age(2)
      expect((await stores.partitions.load(2))!.fenced).toEqual([key(2)])
      await flush(delta({ previousIndex: 2, fenced: [key(3)] }))
      const { rows } = await sql`SELECT FROM fenced_keys`.execute(postgres().db)
      expect(rows).toHaveLength(2)
    })

    test('are kept while the time is unknown', async () => {
      const store = new PartitionStore(postgres().db, { ...systemClock, expiryLagMs: () => undefined })
      await store.flush([delta({ fenced: [key(1)] })])
      await age(11)
      await store.flush([delta({ previousIndex: 1, fenced: [key(2)] })])
      expect((await store.load(2))!.fenced).toEqual([key(1), key(2)])
    })

    test('are deleted when the previous version, which does not know them, removes the partition', async () => {
      await flush(delta({ fenced: [key(1)] }))
      await sql`DELETE FROM partition_state WHERE group_id = 2`.execute(postgres().db)
      await flush(delta())
      expect(await stores.partitions.load(2)).not.toHaveProperty('fenced')
    })
  })

  describe('a flushed log start', () => {
    test('hides the messages before the start of the log', async () => {
      const batches = [0, 2, 4].map((offset) => batchAt(offset, [record('x'), record('y')]))
      await flush(delta({ batches }))
      await flush(delta({ previousIndex: 1, nextOffset: 6, logStart: 3 }))
      expect(await stores.batches.read(2, 0, 1e6)).toHaveLength(2)
      const { rows } = await sql<{ message_offset: number }>`
      SELECT message_offset FROM messages ORDER BY message_offset`.execute(postgres().db)
      expect(rows.map((row) => row.message_offset)).toEqual([3, 4, 5])
      expect(await stores.partitions.offsetAtTime(2, 0)).toBe(3)
    })
  })

  describe('the view of messages', () => {
    test('shows text as text, and binary data without failing', async () => {
      const records = [
        record('größer ✓', { key: Buffer.from('k1'), timestamp: BASE_TIME + 1 }),
        record(null),
        record('', { key: new Uint8Array(0) }),
        record(Uint8Array.of(0xff, 0x41)),
        record('a\0b'),
        record(Buffer.from('back\\slash')),
      ]
      await flush(delta({ batches: [batchAt(0, records)] }))
      const rows = await postgres()
        .db.selectFrom('messages')
        .selectAll()
        .where('topic', '=', 'orders')
        .orderBy('message_offset')
        .execute()
      expect(rows[0]).toEqual({
        topic: 'orders',
        partition: 'orders.1',
        partition_number: 1,
        message_offset: 0,
        produced_at: new Date(BASE_TIME + 1),
        key: 'k1',
        value: 'größer ✓',
        value_bytes: Buffer.from('größer ✓'),
        job_priority: 0,
        job_retry_options: null,
        key_bytes: Buffer.from('k1'),
      })
      expect(rows.map(({ key, value }) => [key, value])).toEqual([
        ['k1', 'größer ✓'],
        [null, null],
        ['', ''],
        [null, '\\377A'],
        [null, 'a\\000b'],
        [null, 'back\\slash'],
      ])
      expect(rows[1]).toMatchObject({ key_bytes: null, value_bytes: null })
      expect(rows[4]!.value_bytes).toEqual(Buffer.from('a\0b'))
    })

    test('shows any timestamp without failing', async () => {
      const times = [0, -1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER]
      for (const [offset, timestamp] of times.entries()) {
        await flush(
          delta({ previousIndex: offset, batches: [batchAt(offset, [record('x', { timestamp })])] }),
        )
      }
      const { rows } = await sql<{ year: number }>`
      SELECT extract(year FROM produced_at AT TIME ZONE 'UTC')::integer AS year FROM messages
      ORDER BY message_offset`.execute(postgres().db)
      expect(rows.map((row) => row.year)).toEqual([1970, 1969, 275_760, 1])
    })

    test('counts without reading a byte of the messages', async () => {
      const records = Array.from({ length: 300 }, (_, i) => record(`message ${i} ${'x'.repeat(100)}`))
      await flush(delta({ batches: [batchAt(0, records)] }))
      const { rows } = await sql<{ count: number }>`SELECT count(*) AS count FROM messages`.execute(
        postgres().db,
      )
      expect(rows).toEqual([{ count: 300 }])
      const plan = await sql<Record<string, string>>`EXPLAIN (VERBOSE) SELECT count(*) FROM messages`.execute(
        postgres().db,
      )
      expect(JSON.stringify(plan.rows)).not.toMatch(/substring|readable_text|convert_from/)
    })
  })
})
