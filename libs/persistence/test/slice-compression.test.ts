import { createHash } from 'node:crypto'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { decodeRecords, readBatchHeader } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import type { PartitionDelta, ResidentBatch } from '@sluice/partition'
import { BatchSlices, digestOfBatches, setCompression, type SliceSpace } from '@sluice/persistence'
import { sql } from 'kysely'
import { BatchReader } from '../src/batches/batch-reader.js'
import type { RetentionOf } from '../src/batches/compression-verdict.js'
import type { CompressionStep } from '../src/batches/slice-compression.js'
import { salvageSlice } from '../src/damage/slice-salvage.js'
import { inMemory } from '../src/partition-state/delta-writer.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'
import { BASE_TIME, batchAt, delta, record } from './delta.js'

const MIB = 2 ** 20
const HOUR_MS = 3_600_000
const [ORDERS, OTHER] = [2, 3]
const AMPLE: SliceSpace = {
  totalBytes: Infinity,
  spareBytes: Infinity,
  headroomBytes: Infinity,
  isLow: false,
}
const random = new SeededRandom(1)
/** pglz shrinks any stretch of this to about a third. */
const JSON_TEXT = Buffer.from(
  JSON.stringify(Array.from({ length: 3000 }, () => ({ customer: random.below(1e9), state: 'shipped' }))),
)
const NOISE = Buffer.from(Array.from({ length: 100_000 }, () => random.below(256)))

let database: TestDatabase
let states: Map<number, PartitionDelta>
let written: Map<number, ResidentBatch[]>
let space: SliceSpace
let clock: ManualClock
let retention: ReturnType<RetentionOf>
let slices: BatchSlices

beforeEach(async () => {
  database = await createTestDatabase()
  states = new Map()
  written = new Map()
  space = AMPLE
  clock = new ManualClock(BASE_TIME)
  retention = {}
  restart()
})

afterEach(() => database.drop())

function restart(sliceBytes = 256 * MIB): void {
  slices = new BatchSlices(database.db, {
    sliceBytes,
    space: () => Promise.resolve(space),
    compression: { afterMs: HOUR_MS, retentionOf: () => retention, clock },
  })
}

function nextDelta(groupId: number, change: Partial<PartitionDelta>): PartitionDelta {
  const { appliedIndex = 0, nextOffset = 0, logStart = 0 } = states.get(groupId) ?? {}
  const next = delta({
    groupId,
    number: groupId,
    previousIndex: appliedIndex,
    nextOffset,
    logStart,
    ...change,
  })
  states.set(groupId, next)
  return next
}

/** Each value begins with its position, so that no batch can pass for another. */
function append(groupId: number, count: number, value: Uint8Array): PartitionDelta {
  const earlier = written.get(groupId) ?? []
  const batches = Array.from({ length: count }, (_, i) => {
    const offset = earlier.length + i
    const marked = Buffer.from(value)
    marked.write(`${groupId}:${offset}:`)
    return batchAt(offset, [record(marked)])
  })
  written.set(groupId, [...earlier, ...batches])
  return nextDelta(groupId, { batches, nextOffset: earlier.length + count })
}

const json = (bytes: number): Uint8Array => JSON_TEXT.subarray(0, bytes)
const write = (groupId: number, count: number, value = json(100_000), load = inMemory): Promise<void> =>
  database.stores.partitions.flush([append(groupId, count, value)], load)
const expire = (groupId: number, logStart: number): Promise<void> =>
  database.stores.partitions.flush([nextDelta(groupId, { logStart })])
const closeSlice = (): Promise<void> => new BatchSlices(database.db, { sliceBytes: 1 }).openNext()
const select = async <Row>(query: string): Promise<Row[]> =>
  (await sql.raw<Row>(query).execute(database.db)).rows

async function compress(): Promise<CompressionStep> {
  for (;;) {
    const step = await slices.compress()
    if (!step.hasMore) return step
  }
}

/** Lets the closed slices reach the minimum age. */
async function age(): Promise<void> {
  await compress()
  clock.advance(HOUR_MS)
}

async function compressClosed(): Promise<CompressionStep> {
  await closeSlice()
  await age()
  return compress()
}

/** Leaves slice 0 with its first chunk moved to slice 2. */
async function compressOneChunk(count: number): Promise<void> {
  await write(ORDERS, count)
  await closeSlice()
  await age()
  await slices.compress()
}

async function tidy(): Promise<void> {
  for (let round = 0; round < 8; round++) await slices.tidy()
}

/** Returns the number of batches in each slice, such as `2: 10 pglz`. */
async function layout(): Promise<readonly string[]> {
  const rows = await select<{ line: string }>(`
    SELECT slice || ': ' || count(*) || ' ' || coalesce(pg_column_compression(bytes), 'plain') AS line
    FROM record_batches GROUP BY slice, pg_column_compression(bytes) ORDER BY 1`)
  return rows.map(({ line }) => line)
}

async function readAll(
  groupId: number,
  end: number,
  reader: Pick<BatchReader, 'read'> = database.stores.batches,
): Promise<Buffer> {
  const read: Uint8Array[] = []
  for (let next = states.get(groupId)!.logStart; next < end;) {
    const batches = await reader.read(groupId, next, 300_000)
    expect(batches).not.toHaveLength(0)
    read.push(...batches.filter((batch) => readBatchHeader(batch).baseOffset < end))
    next = readBatchHeader(batches.at(-1)!).baseOffset + 1
  }
  return Buffer.concat(read)
}

const hashOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** Checks what consumers, replica verification, joining and SQL see of the batches before `end`. */
async function expectIntact(groupId = ORDERS, end = written.get(groupId)!.length): Promise<void> {
  const { logStart: from } = states.get(groupId)!
  const batches = written.get(groupId)!.slice(from, end)
  const { stores } = database
  expect((await readAll(groupId, end)).equals(Buffer.concat(batches.map(({ bytes }) => bytes)))).toBe(true)
  expect((await stores.ranges.digest({ groupId, from, to: end }))?.digest).toBe(digestOfBatches(batches))
  expect(await stores.batches.readArrivals(groupId, { from, to: end, count: 1 })).toMatchObject([
    { baseOffset: from },
  ])
  expect(
    await select(`
      SELECT message_offset AS at, encode(sha256(value_bytes), 'hex') AS hash
      FROM messages WHERE partition_number = ${groupId} AND message_offset < ${end} ORDER BY 1`),
  ).toEqual(
    batches.map(({ baseOffset, bytes }) => ({
      at: baseOffset,
      hash: hashOf(decodeRecords(bytes)[0]!.value!),
    })),
  )
}

const untilBlocked = (): Promise<void> =>
  eventually(async () => {
    expect(
      await select(
        "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
      ),
    ).not.toHaveLength(0)
  })

test('a closed slice is compressed once it is old enough, also across a restart, and new batches are not', async () => {
  await write(ORDERS, 15)
  await closeSlice()
  const sizeBytes = await database.stores.partitions.batchBytes()
  const waiting = await compress()
  expect(waiting.dueAt).toBe(BASE_TIME + HOUR_MS)
  expect(waiting.pendingBytes).toBeGreaterThan(1_500_000)
  clock.advance(HOUR_MS - 1)
  await compress()
  expect(await layout()).toEqual(['0: 15 plain'])
  clock.advance(1)
  restart()
  expect(await compress()).toMatchObject({ dueAt: Infinity, pendingBytes: 0 })
  expect(await database.stores.partitions.batchBytes()).toBeLessThan(sizeBytes / 2)
  await write(ORDERS, 1)
  expect(await layout()).toEqual(['2: 15 pglz', '3: 1 plain'])
  await expectIntact()
})

test('the only slice of a quiet broker is closed and compressed, and later ones fill the same target', async () => {
  restart(1.2 * MIB)
  const layouts: (readonly string[])[] = []
  for (let round = 0; round < 3; round++) {
    await write(ORDERS, 11)
    await age()
    await age()
    layouts.push(await layout())
    await compress()
  }
  expect(layouts[0]).toEqual(['0: 11 plain'])
  expect(await layout()).toEqual(['2: 22 pglz', '6: 11 pglz'])
  await expectIntact()
})

test.each([
  ['incompressible', NOISE, 12],
  ['too small for PostgreSQL to compress', json(1000), 1000],
])('a slice of batches that are %s is sampled once, and stays open', async (_, value, count) => {
  await write(ORDERS, count, value)
  await age()
  expect(await compress()).toMatchObject({ dueAt: Infinity, pendingBytes: 0 })
  restart()
  expect(await slices.compress()).toMatchObject({ hasMore: false, dueAt: Infinity })
  expect(await select('SELECT slice FROM batch_slices')).toEqual([{ slice: 0 }])
  expect(await select("SELECT WHERE pg_relation_size('compressing_batches') > 0")).toEqual([])
})

test('a skipped slice is sampled again when it has grown, and its batches count by size', async () => {
  await write(OTHER, 300, NOISE.subarray(0, 4000))
  await age()
  await compress()
  await write(ORDERS, 10)
  await compressClosed()
  expect(await layout()).toEqual(['2: 10 pglz', '2: 300 plain'])
})

test('a slice that was compressed when it was written is left alone', async () => {
  await setCompression(database.db, 'pglz')
  await write(ORDERS, 2)
  await closeSlice()
  await setCompression(database.db, 'off')
  expect(await slices.compress()).toMatchObject({ hasMore: false, dueAt: Infinity, pendingBytes: 0 })
})

test('a slice that retention will soon delete is compressed only if it outlives that', async () => {
  retention = { retentionMs: 1.5 * HOUR_MS }
  await write(ORDERS, 3)
  expect(await compressClosed()).toMatchObject({ dueAt: BASE_TIME + 2 * HOUR_MS, pendingBytes: 0 })
  expect(await layout()).toEqual(['0: 3 plain'])
  retention = { retentionMs: 24 * HOUR_MS }
  clock.advance(HOUR_MS)
  await compress()
  expect(await layout()).toEqual(['2: 3 pglz'])
})

test.each([{ retentionBytes: 1_000_000 }, { retentionMessages: 10 }])(
  'a slice is not compressed while its partition is growing towards %j',
  async (limit) => {
    retention = limit
    await write(ORDERS, 2)
    await closeSlice()
    await write(ORDERS, 7)
    await age()
    await compress()
    expect(await layout()).toEqual(['0: 2 plain', '1: 7 plain'])
    clock.advance(10 * HOUR_MS)
    await compress()
    expect(await layout()).toEqual(['1: 7 plain', '2: 2 pglz'])
  },
)

test.each([2100, 4500, 6500, 10_000])(
  'space reclamation leaves compressed batches of %i bytes alone',
  async (bytes) => {
    await write(ORDERS, Math.ceil((2 * MIB) / bytes), json(bytes))
    await compressClosed()
    await tidy()
    expect(await select('SELECT FROM batch_slices WHERE slice = 2 AND retained_share > 0.8')).toHaveLength(1)
  },
)

test('the retained batches of a sparse compressed slice do not move to the newest slice', async () => {
  await write(OTHER, 50)
  await write(ORDERS, 2)
  await compressClosed()
  await write(ORDERS, 1)
  await expire(OTHER, 50)
  await tidy()
  await write(ORDERS, 1)
  expect(await layout()).toEqual(['3: 1 plain', '4: 2 pglz', '5: 1 plain'])
  await expectIntact()
})

test('a slice with more partitions than one chunk locks is moved completely, without its deleted batches', async () => {
  const groupIds = Array.from({ length: 70 }, (_, i) => ORDERS + i)
  await database.stores.partitions.flush(groupIds.map((groupId) => append(groupId, 2, json(5000))))
  await expire(ORDERS, 1)
  await compressClosed()
  expect(await layout()).toEqual(['2: 139 pglz'])
  await expectIntact(ORDERS)
  await expectIntact(groupIds.at(-1))
})

test.each([
  ['samples', 'DELETE ON compressing_batches'],
  ['creates its target', 'INSERT ON batch_slices FOR EACH ROW WHEN (NEW.slice = 3)'],
  ['records its start', 'UPDATE OF is_compressing ON batch_slices'],
  ['moves its second chunk', 'UPDATE ON batch_ranges FOR EACH ROW WHEN (OLD.first_offset > 0)'],
  ['drops the old slice', 'DELETE ON batch_slices'],
])(
  'compression whose session is killed while it %s loses nothing, and resumes after a restart',
  async (_, event) => {
    await write(ORDERS, 12)
    await closeSlice()
    await age()
    await select(`
    CREATE FUNCTION crash() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END';
    CREATE TRIGGER crash BEFORE ${event} EXECUTE FUNCTION crash()`)
    await expect(compress()).rejects.toThrow(/connection/i)
    // The pool may not have noticed yet that the connection is closed.
    await eventually(() => select('DROP FUNCTION crash CASCADE'))
    await expectIntact()
    restart()
    await tidy()
    await compress()
    expect(await layout()).toEqual([expect.stringMatching(/: 12 pglz$/)])
    await expectIntact()
  },
)

test('compression needs room for a copy of the slice', async () => {
  await write(ORDERS, 20)
  space = { ...AMPLE, headroomBytes: 1.5 * MIB }
  expect((await compressClosed()).dueAt).toBe(clock.now())
  expect(await layout()).toEqual(['0: 20 plain'])
})

test('when space runs low, compression stops, and space reclamation frees the half-moved slice', async () => {
  await compressOneChunk(15)
  await tidy()
  expect(await layout()).toEqual(['0: 5 plain', '2: 10 pglz'])
  space = { ...AMPLE, headroomBytes: -1, isLow: true }
  await compress()
  await slices.tidy()
  expect(await layout()).toEqual(['2: 10 pglz', '3: 5 plain'])
  await expectIntact()
})

test('a long query that blocks the drop stops compression after one slice', async () => {
  for (let i = 0; i < 2; i++) {
    await write(ORDERS, 2)
    await closeSlice()
  }
  await age()
  await database.db.transaction().execute(async (reader) => {
    await sql`SELECT count(*) FROM messages`.execute(reader)
    await compress()
    expect(await layout()).toEqual(['1: 2 plain', '3: 2 pglz'])
  })
  await compress()
  expect(await layout()).toEqual(['3: 4 pglz'])
})

test('a salvaged slice stays until its gaps are filled', async () => {
  await compressOneChunk(15)
  await select('DELETE FROM record_batches WHERE base_offset = 12')
  await salvageSlice(database.db, 0)
  await compress()
  const gap = { groupId: ORDERS, from: 12, to: 13 }
  expect(await database.stores.damage.gaps({ groupIds: () => [ORDERS] })).toEqual([gap])
  const batches = written.get(ORDERS)!.slice(12, 13)
  await database.stores.ranges.replace(gap, { batches, digest: digestOfBatches(batches) })
  expect(await database.stores.damage.gaps({ groupIds: () => [ORDERS] })).toEqual([])
  await compress()
  expect(await layout()).toEqual(['2: 15 pglz'])
  await expectIntact()
})

test('a chunk that waits for a flush is cancelled if its slice is salvaged meanwhile', async () => {
  await compressOneChunk(15)
  const { step } = await database.db.transaction().execute(async (flush) => {
    await sql`SELECT FROM partition_state FOR UPDATE`.execute(flush)
    const blocked = slices.compress()
    await untilBlocked()
    await salvageSlice(database.db, 0)
    return { step: blocked }
  })
  await step
  expect(await layout()).toEqual(['0: 5 plain', '2: 10 pglz'])
})

test('a flush that has already chosen a slice survives its compression', async () => {
  await write(ORDERS, 2)
  const [chosen, resumed] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()]
  const flushed = write(ORDERS, 3, json(100_000), async (groupId, batches) => {
    chosen.resolve(undefined)
    await resumed.promise
    return inMemory(groupId, batches)
  })
  await chosen.promise
  const compressed = compressClosed()
  await untilBlocked()
  resumed.resolve(undefined)
  await Promise.all([flushed, compressed])
  expect(await layout()).toEqual(['2: 5 pglz'])
  await expectIntact()
})

test('a compacted batch can replace batches on both sides of the last moved chunk', async () => {
  await compressOneChunk(15)
  const merged = batchAt(9, [record(json(50_000)), record(json(50_000))], 2)
  await database.stores.partitions.flush([nextDelta(ORDERS, { compacted: [merged] })])
  await compress()
  expect(await layout()).toEqual(['2: 14 pglz'])
  const batches = written.get(ORDERS)!.toSpliced(9, 2, merged)
  const stored = await database.stores.ranges.digest({ groupId: ORDERS, from: 0, to: 15 })
  expect(stored?.digest).toBe(digestOfBatches(batches))
})

test.each<[string, () => Promise<unknown>, string[]]>([
  ['compression moves a part of their slice', () => slices.compress(), ['0: 25 plain', '2: 10 pglz']],
  ['compression moves and drops their slice', compress, ['2: 35 pglz']],
  ['space reclamation moves their slice', () => expire(OTHER, 20).then(tidy), ['1: 15 plain']],
])('reads see every batch once if %s between their queries', async (_, move, moved) => {
  await write(ORDERS, 15)
  await write(OTHER, 20)
  await closeSlice()
  await age()
  const reader = new BatchReader({ url: database.url, poolMax: 1, applicationName: 'test' })
  const executor = reader.db.getExecutor()
  // A read's first query looks up the slice, and its second fetches the batches.
  jest.spyOn(executor, 'executeQuery').mockImplementationOnce(async (...query) => {
    const range = await executor.executeQuery(...query)
    await move()
    return range
  })
  const read = await readAll(ORDERS, 15, reader).finally(() => reader.close())
  expect(await layout()).toEqual(moved)
  expect(hashOf(read)).toBe(hashOf(Buffer.concat(written.get(ORDERS)!.map(({ bytes }) => bytes))))
  await expectIntact()
})

test('concurrent reads, flushes, compression and space reclamation all succeed', async () => {
  for (let i = 0; i < 3; i++) {
    await write(ORDERS, 12)
    await closeSlice()
  }
  await age()
  const run = { isOver: false }
  const repeat = async (work: () => Promise<unknown>): Promise<void> => {
    do await work()
    while (!run.isOver)
  }
  await Promise.all([
    repeat(() => expectIntact(ORDERS, 36)),
    repeat(() => write(ORDERS, 1, json(20))),
    repeat(() => slices.tidy()),
    eventually(async () => {
      await compress()
      expect(await layout()).toContain('4: 36 pglz')
    }, 30_000).finally(() => (run.isOver = true)),
  ])
  await expectIntact()
})

test.each([
  [
    'a digest',
    async () => (await database.stores.ranges.digest({ groupId: ORDERS, from: 0, to: 2 }))?.batchCount,
  ],
  [
    'a page of arrivals',
    async () => (await database.stores.batches.readArrivals(ORDERS, { from: 0, to: 2, count: 2 })).length,
  ],
])('%s that begins just before its slice is moved and dropped misses no batch', async (_, countBatches) => {
  await write(ORDERS, 2)
  await closeSlice()
  const { count } = await database.db.transaction().execute(async (mover) => {
    await sql`
      UPDATE record_batches SET slice = 1; UPDATE batch_ranges SET slice = 1; DROP TABLE record_batches_0`.execute(
      mover,
    )
    const blocked = countBatches()
    await untilBlocked()
    return { count: blocked }
  })
  expect(await count).toBe(2)
})
