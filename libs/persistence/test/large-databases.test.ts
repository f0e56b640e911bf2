import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { readBatchHeader } from '@sluice/domain'
import type { ResidentBatch } from '@sluice/partition'
import { BatchSlices, retentionStart } from '@sluice/persistence'
import { sql } from 'kysely'
import { BASE_TIME, batchAt, delta, record } from './delta.js'
import type { RestoredPartition } from '../src/partition-state/restore-deltas.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'

/** Exceeds what one statement deletes or moves. */
const MANY = 5_200
/** Every slice counts as full, so each round opens a new one. */
let slices: BatchSlices
const forever = new AbortController().signal
let database: TestDatabase
let ends: Map<number, { readonly index: number; readonly offset: number }>

beforeEach(async () => {
  database = await createTestDatabase()
  slices = new BatchSlices(database.db, { sliceBytes: 1 })
  ends = new Map()
})

afterEach(() => database.drop())

async function write(
  groupId: number,
  {
    batches,
    messages = 1,
    bytes = 1,
  }: { readonly batches: number; readonly messages?: number; readonly bytes?: number },
): Promise<void> {
  const { index, offset } = ends.get(groupId) ?? { index: 0, offset: 0 }
  const added = Array.from({ length: batches }, (_, i): ResidentBatch => {
    const records = Array.from({ length: messages }, () =>
      record('m'.repeat(bytes), { timestamp: BASE_TIME }),
    )
    return batchAt(offset + i * messages, records, index + 1)
  })
  ends.set(groupId, { index: index + 1, offset: offset + batches * messages })
  await database.stores.partitions.flush([
    delta({ groupId, previousIndex: index, appliedIndex: index + 1, batches: added }),
  ])
}

async function trimAll(groupId: number): Promise<void> {
  const { index, offset } = ends.get(groupId)!
  ends.set(groupId, { index: index + 1, offset })
  await database.stores.partitions.flush([
    delta({ groupId, previousIndex: index, appliedIndex: index + 1, nextOffset: offset, logStart: offset }),
  ])
}

async function rowCount(groupId: number): Promise<number> {
  const { rows } = await sql<{ count: number }>`
    SELECT count(*) AS count FROM record_batches WHERE group_id = ${groupId}`.execute(database.db)
  return rows[0]!.count
}

/** Counts the readable messages, and checks that there is no gap. */
async function readAll(groupId: number): Promise<number> {
  const { offset: end } = ends.get(groupId)!
  let at = 0
  while (at < end) {
    const batches = await database.stores.batches.read(groupId, at, 64 * 1024 * 1024)
    expect(batches).not.toHaveLength(0)
    for (const batch of batches) {
      const { baseOffset, recordCount } = readBatchHeader(batch)
      expect(baseOffset).toBe(at)
      at += recordCount
    }
  }
  return at
}

test('a large partition is removed immediately, and its batches are deleted in durable chunks', async () => {
  await write(2, { batches: MANY })
  await write(3, { batches: 3 })
  await database.stores.removals.remove([2])
  expect(await database.stores.partitions.load(2)).toBeUndefined()
  expect(await database.stores.batches.read(2, 0, 1000)).toEqual([])
  expect(await sql`SELECT FROM messages WHERE partition_number = 2`.execute(database.db)).toMatchObject({
    rows: [],
  })
  // The broker stops after the first chunk.
  let looks = 0
  const interrupted = {
    ...forever,
    get aborted() {
      return looks++ > 0
    },
  } as AbortSignal
  await database.stores.leftovers.delete(interrupted)
  expect(await rowCount(2)).toBe(MANY - 5_000)
  await database.stores.leftovers.delete(forever)
  expect(await rowCount(2)).toBe(0)
  expect(await rowCount(3)).toBe(3)
})

test('a partition that is moved away and back keeps none of its old data', async () => {
  await write(2, { batches: 5 })
  await database.stores.partitions.drop(2, 1)
  ends.delete(2)
  await database.stores.leftovers.deleteOf([2])
  await write(2, { batches: 2 })
  expect(await readAll(2)).toBe(2)
  await database.stores.leftovers.delete(forever)
  expect(await rowCount(2)).toBe(2)
})

test('a slice’s retained batches move in chunks, and a large read has no gap', async () => {
  await write(2, { batches: 4, messages: 10_000, bytes: 250 })
  await write(3, { batches: MANY })
  await slices.tidy()
  await write(3, { batches: 10 })
  await slices.tidy()
  await trimAll(2)
  expect((await slices.tidy()).dropped).toBe(2)
  // The first and the last messages are in one slice now, those between them in another.
  await write(3, { batches: 10 })
  expect(await readAll(3)).toBe(MANY + 20)
  const range = { groupId: 3, fromOffset: MANY - 1, nextOffset: MANY + 20 }
  expect((await database.stores.snapshots.read(range)).map(({ lastOffset }) => lastOffset)).toEqual([
    MANY - 1,
  ])
})

/** Yields chunks of single-message batches. */
async function* piecesOf(
  from: number,
  to: number,
  { size, failsAt = Number.POSITIVE_INFINITY }: { readonly size: number; readonly failsAt?: number },
): AsyncGenerator<readonly ResidentBatch[]> {
  for (let at = from; at < to; at += size) {
    if (at >= failsAt) throw new Error('the broker ends')
    yield Array.from({ length: Math.min(size, to - at) }, (_, i) =>
      batchAt(at + i, [record('m', { timestamp: BASE_TIME })], at + i + 1),
    )
    // Each chunk gets its own slice.
    await slices.tidy()
  }
}

describe('a partition that moves to this broker', () => {
  const configuration = Uint8Array.of(7)
  const cursors = [{ consumerId: 4, cursor: 9, grants: [] }]
  const partitionOf = (nextOffset: number): RestoredPartition => ({
    groupId: 2,
    topic: 'orders',
    number: 2,
    state: {
      appliedIndex: nextOffset + 5,
      appliedTerm: 3,
      nextOffset,
      logStart: 0,
      cursors,
      sequences: [],
      dedupEntries: [],
    },
    configuration,
  })

  test('keeps its restored chunks if the broker stops, and is marked as incomplete', async () => {
    await write(2, { batches: 30 })
    await slices.tidy()
    await write(2, { batches: MANY })
    const partition = partitionOf(80)
    // The batches from offset 20 differ from the cluster's.
    const interrupted = { keepTo: 20, batches: piecesOf(20, 80, { size: 10, failsAt: 60 }) }
    await expect(database.stores.snapshots.restore(partition, interrupted)).rejects.toThrow('the broker ends')
    const left = (await database.stores.partitions.load(2))!
    expect(left).toMatchObject({ isRestoring: true, cursors: [], nextOffset: 50 })
    // No version continues from this index: no log is that long, and no snapshot has set it.
    expect(left.appliedIndex).toBeGreaterThan(1e15)
    expect(left.configuration).toBeUndefined()

    await database.stores.snapshots.restore(partition, {
      keepTo: 50,
      batches: piecesOf(50, 80, { size: 10 }),
    })
    const whole = (await database.stores.partitions.load(2))!
    expect(whole).toMatchObject({ appliedIndex: 85, appliedTerm: 3, nextOffset: 80, cursors })
    expect(whole.isRestoring).toBeUndefined()
    expect(Uint8Array.from(whole.configuration!)).toEqual(configuration)
    ends.set(2, { index: 85, offset: 80 })
    expect(await readAll(2)).toBe(80)
    expect(await rowCount(2)).toBe(80)
    await write(2, { batches: 5 })
    expect(await readAll(2)).toBe(85)
  })

  test('replaces all old data, however often the restore restarts', async () => {
    await write(2, { batches: MANY })
    const interrupted = { keepTo: undefined, batches: piecesOf(0, 30, { size: 10, failsAt: 20 }) }
    await expect(database.stores.snapshots.restore(partitionOf(30), interrupted)).rejects.toThrow()
    await database.stores.snapshots.restore(partitionOf(30), {
      keepTo: undefined,
      batches: piecesOf(0, 30, { size: 10 }),
    })
    ends.set(2, { index: 35, offset: 30 })
    expect(await readAll(2)).toBe(30)
    expect(await rowCount(2)).toBe(30)
  })

  test('is unchanged if a small restore fails', async () => {
    await write(2, { batches: 30 })
    const before = await database.stores.partitions.load(2)
    const short = { keepTo: 20, batches: piecesOf(20, 25, { size: 10 }) }
    await expect(database.stores.snapshots.restore(partitionOf(40), short)).rejects.toThrow(
      'end at offset 25, not at 40',
    )
    expect(await database.stores.partitions.load(2)).toEqual(before)
    expect(await readAll(2)).toBe(30)
  })
})

test('queries lock only the slices that they need', async () => {
  await write(2, { batches: 10 })
  await write(3, { batches: 10 })
  await slices.tidy()
  await write(2, { batches: 10 })
  await slices.tidy()
  await write(3, { batches: 10 })
  await sql`ALTER DATABASE ${sql.id(new URL(database.url).pathname.slice(1))} SET lock_timeout = '1s'`.execute(
    database.db,
  )
  const stores = database.storesOn(await database.open())
  await database.db.transaction().execute(async (other) => {
    await sql`LOCK TABLE record_batches_1 IN ACCESS EXCLUSIVE MODE`.execute(other)
    expect(await stores.partitions.load(3)).toMatchObject({ nextOffset: 20 })
    expect(await stores.ranges.endOf({ groupId: 3, from: 0, to: 20 })).toBe(20)
    expect(await stores.ranges.batchAt(3, 15)).toBe(15)
    expect(await stores.ranges.digest({ groupId: 3, from: 0, to: 20 })).toMatchObject({
      batchCount: 20,
    })
    expect(
      await retentionStart(stores.batches, 3, { messages: 5, bytes: 1, oldestTimestamp: BASE_TIME }),
    ).toBe(19)
    expect(await stores.partitions.offsetAtTime(3, BASE_TIME)).toBe(0)
    expect(await stores.partitions.offsetAtTime(3, BASE_TIME + 1)).toBeUndefined()
    const state = (await stores.partitions.load(3))!
    const partition = { groupId: 3, topic: 'orders', number: 3, state, configuration: new Uint8Array(1) }
    await stores.snapshots.restore(partition, { keepTo: 20, batches: piecesOf(20, 20, { size: 1 }) })
    await stores.partitions.drop(3, 1)
    await stores.leftovers.delete(forever)
  })
  expect(await rowCount(3)).toBe(0)
  expect(await rowCount(2)).toBe(20)
})
