import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { readBatchHeader } from '@sluice/domain'
import type { PartitionDelta } from '@sluice/partition'
import { BatchSlices, type SliceSpace } from '@sluice/persistence'
import { sql } from 'kysely'
import { inMemory } from '../src/partition-state/delta-writer.js'
import { shareOf } from '../src/batches/slice-shares.js'
import { usageOf } from '../src/batches/slice-usage.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'
import { batchAt, delta, record } from './delta.js'

const MIB = 2 ** 20
const [KEPT, BULK] = [2, 3]
let database: TestDatabase
let states: Map<number, Pick<PartitionDelta, 'appliedIndex' | 'nextOffset' | 'logStart'>>
let space: SliceSpace
let slices: BatchSlices

beforeEach(async () => {
  database = await createTestDatabase()
  states = new Map()
  space = { totalBytes: Infinity, spareBytes: Infinity, headroomBytes: Infinity, isLow: false }
  slices = new BatchSlices(database.db, { space: () => Promise.resolve(space) })
})

afterEach(() => database.drop())

const endOf = (groupId: number): number => states.get(groupId)?.nextOffset ?? 0

async function flush(groupId: number, change: Partial<PartitionDelta>, load = inMemory): Promise<void> {
  const { appliedIndex = 0, nextOffset = 0, logStart = 0 } = states.get(groupId) ?? {}
  const next = delta({
    groupId,
    previousIndex: appliedIndex,
    appliedIndex: appliedIndex + 1,
    nextOffset,
    logStart,
    ...change,
  })
  states.set(groupId, next)
  await database.stores.partitions.flush([next], load)
}

function write(groupId: number, count: number, bytes: number, load = inMemory): Promise<void> {
  const end = endOf(groupId)
  const batches = Array.from({ length: count }, (_, i) => batchAt(end + i, [record('m'.repeat(bytes))]))
  return flush(groupId, { batches, nextOffset: end + count }, load)
}

const expire = (groupId: number, logStart = endOf(groupId)): Promise<void> => flush(groupId, { logStart })
const closeSlice = (): Promise<void> => new BatchSlices(database.db, { sliceBytes: 1 }).openNext()

/** Returns the number of dropped slices. By default, it runs until every slice counts as stable. */
async function tidy(rounds = 8): Promise<number> {
  let dropped = 0
  for (let round = 0; round < rounds; round++) dropped += (await slices.tidy()).dropped
  return dropped
}

/** Counts the messages that can be read from offset 0 without a gap. */
async function readable(groupId: number): Promise<number> {
  for (let next = 0; ;) {
    const batches = await database.stores.batches.read(groupId, next, 64 * MIB)
    if (batches.length === 0) return next
    for (const batch of batches) if (readBatchHeader(batch).baseOffset !== next++) return next - 1
  }
}

test.each([
  ['expired', () => expire(BULK)],
  ['of a deleted topic', () => database.stores.removals.remove([BULK])],
  [
    'whose rows are already deleted',
    async () => {
      await database.stores.removals.remove([BULK])
      await database.stores.leftovers.delete(new AbortController().signal)
    },
  ],
])('many small messages in the newest slice do not pin a few large ones: %s', async (_, remove) => {
  await write(BULK, 20, 100_000)
  await write(KEPT, 200, 20)
  expect(await tidy()).toBe(0)
  await remove()
  expect(await tidy()).toBe(1)
  expect(await database.stores.partitions.batchBytes()).toBeLessThan(MIB / 3)
  await write(KEPT, 1, 20)
  expect(await readable(KEPT)).toBe(201)
})

test.each([1, 1300, 1400, 1750, 2000, 3500, 100_000])(
  'retained messages of %i bytes are never rewritten',
  async (bytes) => {
    await write(KEPT, Math.ceil((2 * MIB) / (bytes + 500)), bytes)
    await closeSlice()
    space = { ...space, isLow: true }
    expect(await tidy(2)).toBe(0)
  },
)

test('a half-empty slice is rewritten only once retention has stopped deleting from it', async () => {
  await write(BULK, 100, 20_000)
  await closeSlice()
  for (let start = 45; start < 55; start++) {
    await expire(BULK, start)
    expect(await tidy(1)).toBe(0)
  }
  expect(await tidy()).toBe(1)
})

test('a slice that has lost a fifth is rewritten only when space is low, and only if the copy fits', async () => {
  await write(BULK, 8, 100_000)
  await write(KEPT, 32, 100_000)
  await closeSlice()
  await tidy(1)
  await expire(BULK)
  expect(await tidy()).toBe(0)
  const before = await database.stores.partitions.batchBytes()
  space = { ...space, isLow: true, spareBytes: MIB }
  expect(await tidy()).toBe(0)
  expect(await database.stores.partitions.batchBytes()).toBeLessThan(before + MIB)
  space = { ...space, spareBytes: 4 * MIB }
  expect(await tidy()).toBe(1)
  expect(await readable(KEPT)).toBe(32)
})

test('a rewrite whose database session is killed in its second chunk loses nothing, and is completed later', async () => {
  await write(KEPT, 12, MIB)
  await write(BULK, 12, MIB)
  await expire(BULK)
  await sql`
    CREATE FUNCTION crash() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END';
    CREATE TRIGGER crash BEFORE UPDATE ON batch_ranges FOR EACH ROW WHEN (OLD.first_offset > 0)
      EXECUTE FUNCTION crash()`.execute(database.db)
  await expect(tidy()).rejects.toThrow(/connection/i)
  await write(KEPT, 1, 20)
  expect(await readable(KEPT)).toBe(13)
  await sql`DROP FUNCTION crash CASCADE`.execute(database.db)
  slices = new BatchSlices(database.db)
  expect(await tidy()).toBeGreaterThan(0)
  expect(await database.stores.partitions.batchBytes()).toBeLessThan(18 * MIB)
  expect(await readable(KEPT)).toBe(13)
})

test('a reader that blocks drops stops the copying after one slice', async () => {
  for (let i = 0; i < 3; i++) {
    await write(BULK, 10, 100_000)
    await write(KEPT, 1, 20)
    await closeSlice()
  }
  await expire(BULK)
  await database.db.transaction().execute(async (reader) => {
    await sql`SELECT count(*) FROM messages`.execute(reader)
    expect(await tidy(2)).toBe(0)
    expect((await sql`SELECT FROM record_batches_3`.execute(reader)).rows).toHaveLength(1)
  })
  expect(await tidy(1)).toBe(3)
  expect(await readable(KEPT)).toBe(3)
})

test('a flush that has already chosen the newest slice survives its rewrite', async () => {
  await write(BULK, 20, 100_000)
  await expire(BULK)
  const [chosen, resumed] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  const flushed = write(KEPT, 5, 20, async (groupId, batches) => {
    chosen.resolve(undefined)
    await resumed.promise
    return inMemory(groupId, batches)
  })
  await chosen.promise
  space = { ...space, isLow: true }
  await tidy(1)
  resumed.resolve(undefined)
  await flushed
  expect(await tidy(1)).toBe(1)
  expect(await readable(KEPT)).toBe(5)
})

test('repeated rewrites leave one range for a long-lived partition, and none for an expired one', async () => {
  for (let i = 0; i < 5; i++) {
    await write(BULK, 3, 100_000)
    await write(KEPT, 1, 20)
    await closeSlice()
    await expire(BULK)
    await tidy(1)
  }
  expect(await database.db.selectFrom('batch_ranges').selectAll().execute()).toEqual([
    { group_id: KEPT, first_offset: 0, slice: 5 },
  ])
  expect(await readable(KEPT)).toBe(5)
})

test('a slice is scanned again only after a deletion', async () => {
  const scannedRows = async (): Promise<number> =>
    (await shareOf(database.db, (await usageOf(database.db, [0]))[0]!, false)).scannedRows
  await write(KEPT, 10, 20)
  expect([await scannedRows(), await scannedRows()]).toEqual([10, 0])
  await expire(KEPT, 1)
  expect(await scannedRows()).toBe(10)
})

test.each(['messages', 'finished_jobs'])(
  'the view %s rejects a snapshot from before a slice was rewritten, instead of omitting its messages',
  async (view) => {
    await write(KEPT, 3, 100)
    await write(BULK, 20, 100_000)
    await closeSlice()
    await expire(BULK)
    const reading = database.db
      .transaction()
      .setIsolationLevel('repeatable read')
      .execute(async (snapshot) => {
        await sql`SELECT FROM topics`.execute(snapshot)
        expect(await tidy()).toBe(1)
        return sql`SELECT count(*) FROM ${sql.table(view)}`.execute(snapshot)
      })
    await expect(reading).rejects.toMatchObject({ code: '40001' })
    expect((await sql`SELECT FROM messages`.execute(database.db)).rows).toHaveLength(3)
  },
)
