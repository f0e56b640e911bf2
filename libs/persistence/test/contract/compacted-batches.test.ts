import { expect, test } from '@jest/globals'
import { decodeRecords, readBatchHeader } from '@sluice/domain'
import { runAtOnce } from '@sluice/foundation/testing'
import { type AppliedBatch, BatchCompactor, NewestOfKeys } from '@sluice/partition'
import { BatchSlices, isComparable, retentionStart, StaleDeltaError, type Stores } from '@sluice/persistence'
import { sql } from 'kysely'
import { BASE_TIME, batchAt, delta, record } from '../delta.js'
import { storeContract } from './store-contract.js'

const GROUP = 2
const KEYS = 4
let stores: Stores
let index: number
let end: number

const { onBoth, onPostgres, postgres } = storeContract((empty) => {
  stores = empty
  index = 0
  end = 0
})

/** Writes batches of one message each, with rotating keys. */
async function write(count: number): Promise<void> {
  const batches = Array.from({ length: count }, (_, i) =>
    batchAt(
      end + i,
      [
        record(`v${end + i}`.padEnd(40_000), {
          key: Buffer.from(`k${(end + i) % KEYS}`),
          timestamp: BASE_TIME + end + i,
        }),
      ],
      index + 1,
    ),
  )
  end += count
  await flush({ batches })
}

async function flush(change: { batches?: AppliedBatch[]; compacted?: AppliedBatch[]; logStart?: number }) {
  const previousIndex = index++
  await stores.partitions.flush([delta({ groupId: GROUP, previousIndex, nextOffset: end, ...change })])
}

/** Compacts [from, to), given all messages before `to`. */
async function compacted(from: number, to: number): Promise<AppliedBatch> {
  const newest = new NewestOfKeys(100)
  for (const { offset, key } of (await stored()).flatMap((bytes) => decodeRecords(bytes)))
    if (offset < to) newest.add(key!, offset)
  const compactor = new BatchCompactor(newest)
  for (const bytes of await stored())
    if (readBatchHeader(bytes).baseOffset >= from && readBatchHeader(bytes).baseOffset < to)
      expect(runAtOnce(compactor.add(bytes))).toBeUndefined()
  const bytes = compactor.finish()!
  const { maxTimestamp } = readBatchHeader(bytes)
  return {
    baseOffset: from,
    lastOffset: to - 1,
    term: 1,
    index: index + 1,
    maxTimestamp,
    sizeBytes: bytes.length,
    bytes,
  }
}

async function stored(): Promise<readonly Uint8Array[]> {
  const found: Uint8Array[] = []
  for (let at = 0; at < end;) {
    const part = await stores.snapshots.read({
      groupId: GROUP,
      fromOffset: at,
      nextOffset: end,
    })
    found.push(...part.map(({ bytes }) => bytes))
    at = part.at(-1)!.lastOffset + 1
  }
  return found
}

async function offsets(): Promise<readonly number[]> {
  const { rows } = await sql<{ offset: number }>`
    SELECT message_offset AS offset FROM messages ORDER BY message_offset`.execute(postgres().db)
  return rows.map(({ offset }) => offset)
}

onBoth(() => {
  test('a batch that was compacted further by another broker stays as it is', async () => {
    await write(20)
    const early = await compacted(0, 8)
    const late = { ...(await compacted(0, 16)), index: 9 }
    await flush({ compacted: [late] })
    const before = await stored()
    await flush({ compacted: [early] })
    await flush({ compacted: [late] })
    expect(await stored()).toEqual(before)
  })

  test('a compaction that does not match the stored batches is rejected, and changes nothing', async () => {
    await write(20)
    const other = { ...(await compacted(4, 12)), index: 9 }
    await flush({ compacted: [await compacted(0, 8)] })
    const before = await stored()
    await expect(flush({ compacted: [other] })).rejects.toThrow(StaleDeltaError)
    expect(await stored()).toEqual(before)
  })

  test('a database that lacks a confirmed flush returns no batches, because that flush may have replaced them', async () => {
    await write(2)
    expect(await stores.batches.read(GROUP, 0, 1, index)).toHaveLength(1)
    expect(await stores.batches.read(GROUP, 0, 1, index + 1)).toEqual([])
  })

  test('retention by size and by count measures the compacted messages', async () => {
    await write(100)
    await flush({ compacted: [await compacted(0, 90)] })
    const all = Buffer.concat(await stored()).length
    expect(await retentionStart(stores.batches, GROUP, { bytes: all })).toBe(0)
    expect(
      await retentionStart(stores.batches, GROUP, { bytes: Math.floor(all / 2) }),
    ).toBeGreaterThanOrEqual(90)
    expect(await retentionStart(stores.batches, GROUP, { messages: 14 })).toBe(0)
    expect(await retentionStart(stores.batches, GROUP, { messages: 10 })).toBe(90)

    // A database restored from a snapshot behaves the same.
    const batches = (await stored()).map((bytes) => {
      const { baseOffset, lastOffsetDelta, maxTimestamp } = readBatchHeader(bytes)
      const place = { baseOffset, lastOffset: baseOffset + lastOffsetDelta, term: 1, index: 1 }
      return { ...place, maxTimestamp, sizeBytes: bytes.length, bytes }
    })
    await stores.partitions.flush([delta({ groupId: GROUP + 1, batches })])
    expect(await retentionStart(stores.batches, GROUP + 1, { bytes: all, messages: 14 })).toBe(0)
    expect(await retentionStart(stores.batches, GROUP + 1, { messages: 10 })).toBe(90)
  })

  test('digests are comparable only if both databases have applied the compaction', async () => {
    await write(20)
    const range = { groupId: GROUP, from: 4, to: 12 }
    const before = (await stores.ranges.digest(range))!
    await flush({ compacted: [await compacted(0, 12)] })
    const after = (await stores.ranges.digest(range))!
    expect(isComparable(before, before)).toBe(true)
    expect(isComparable(after, after)).toBe(true)
    // The batch begins before the range.
    expect([isComparable(before, after), isComparable(after, before)]).toEqual([false, false])
    // Another range has not changed.
    const behind = { groupId: GROUP, from: 12, to: 20 }
    expect(isComparable(before, (await stores.ranges.digest(behind))!)).toBe(true)
    await expect(
      stores.ranges.replace(range, {
        batches: [],
        digest: (await stores.ranges.digest({ ...range, to: 4 }))!.digest,
      }),
    ).rejects.toThrow('compaction has since merged them')
  })
})

onPostgres(() => {
  test('compacted messages keep their offsets across slices, for reads and in SQL', async () => {
    // Every slice counts as full, so each round opens a new one.
    const slices = new BatchSlices(postgres().db, { sliceBytes: 1 })
    await write(10)
    await slices.tidy()
    await write(10)
    await slices.tidy()
    await write(10)
    const one = await compacted(4, 24)
    await flush({ compacted: [one] })
    const left = [0, 1, 2, 3, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29]
    expect(await offsets()).toEqual(left)
    expect((await stored()).flatMap((bytes) => decodeRecords(bytes).map(({ offset }) => offset))).toEqual(
      left,
    )
    for (const from of [3, 4, 11, 23, 24, 29]) {
      const [first] = await stores.batches.read(GROUP, from, 1)
      const { baseOffset, lastOffsetDelta } = readBatchHeader(first!)
      expect([baseOffset <= from, from <= baseOffset + lastOffsetDelta]).toEqual([true, true])
    }
    expect(await stores.partitions.offsetAtTime(GROUP, BASE_TIME + 21)).toBe(21)
    expect(await stores.partitions.offsetAtTime(GROUP, BASE_TIME + 24)).toBe(24)
    const search = { from: 11, to: 30, timestampMin: BASE_TIME, pick: 'first', erased: [] } as const
    expect((await stores.batches.searchTimestamps(GROUP, search)).found).toEqual({
      offset: 20,
      timestamp: BASE_TIME + 20,
    })
    expect((await stores.batches.compactedBytes()).get(GROUP)).toBe(Buffer.concat(await stored()).length)

    // A second compaction merges the earlier result into one batch.
    await flush({ compacted: [await compacted(0, 28)] })
    expect(await offsets()).toEqual([24, 25, 26, 27, 28, 29])
    expect(await stored()).toHaveLength(3)
    expect((await stores.partitions.load(GROUP))?.nextOffset).toBe(30)

    // Mostly empty slices are dropped.
    await slices.tidy()
    await slices.tidy()
    expect(await offsets()).toEqual([24, 25, 26, 27, 28, 29])
    const { rows } = await sql<{ slice: number }>`SELECT slice FROM batch_slices`.execute(postgres().db)
    expect(rows.map(({ slice }) => slice)).not.toEqual(expect.arrayContaining([0]))
    expect(rows.map(({ slice }) => slice)).not.toEqual(expect.arrayContaining([1]))
  })
})
