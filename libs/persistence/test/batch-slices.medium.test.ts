import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { readBatchHeader, withDedupEntries } from '@sluice/domain'
import { BatchSlices } from '@sluice/persistence'
import { sql } from 'kysely'
import { ChangedSlices } from '../src/batches/slice-usage.js'
import { batchAt, delta, record } from './delta.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'

/** Every slice counts as full, so each round opens a new one. */
let slices: BatchSlices
let database: TestDatabase
let ends: Map<number, { index: number; offset: number; start: number }>

beforeEach(async () => {
  database = await createTestDatabase()
  slices = new BatchSlices(database.db, { sliceBytes: 1 })
  ends = new Map()
})

afterEach(() => database.drop())

/** Writes ten batches of ten messages to each group. */
async function write(...groupIds: number[]): Promise<void> {
  const deltas = groupIds.map((groupId) => {
    const { index, offset, start } = ends.get(groupId) ?? { index: 0, offset: 0, start: 0 }
    const batches = Array.from({ length: 10 }, (_, i) =>
      batchAt(
        offset + i * 10,
        Array.from({ length: 10 }, (_unused, j) => record(`${groupId}-${offset + i * 10 + j}`)),
      ),
    )
    ends.set(groupId, { index: index + 1, offset: offset + 100, start })
    return delta({ groupId, previousIndex: index, appliedIndex: index + 1, logStart: start, batches })
  })
  await database.stores.partitions.flush(deltas)
}

async function trim(groupId: number, start: number): Promise<void> {
  const { index, offset } = ends.get(groupId)!
  ends.set(groupId, { index: index + 1, offset, start })
  await database.stores.partitions.flush([
    delta({ groupId, previousIndex: index, appliedIndex: index + 1, nextOffset: offset, logStart: start }),
  ])
}

async function tables(): Promise<string[]> {
  const { rows } = await sql<{ name: string }>`
    SELECT inhrelid::regclass::text AS name FROM pg_inherits
    WHERE inhparent = 'record_batches'::regclass ORDER BY inhrelid`.execute(database.db)
  return rows.map(({ name }) => name.replace('record_batches_', ''))
}

/** Returns the offsets that a sequential read finds. */
async function read(groupId: number): Promise<number[]> {
  const { offset: end, start } = ends.get(groupId)!
  const offsets: number[] = []
  for (let at = start; at < end;) {
    const batches = await database.stores.batches.read(groupId, at, 300)
    expect(batches.length).toBeGreaterThan(0)
    for (const batch of batches) {
      const { baseOffset, recordCount } = readBatchHeader(batch)
      expect(baseOffset).toBeLessThanOrEqual(at)
      for (; at < baseOffset + recordCount; at++) offsets.push(at)
    }
  }
  return offsets
}

const span = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)

async function shown(groupId: number): Promise<number> {
  const { rows } = await sql<{ count: number }>`
    SELECT count(*) AS count FROM record_batches JOIN partition_state USING (group_id)
    WHERE group_id = ${groupId} AND last_offset >= log_start`.execute(database.db)
  return rows[0]!.count
}

describe('slices', () => {
  test('are read in order', async () => {
    for (let i = 0; i < 3; i++) {
      await write(2, 3)
      await slices.tidy()
    }
    expect(await tables()).toEqual(['0', '1', '2', '3'])
    expect(await read(2)).toEqual(span(0, 300))
    expect(await read(3)).toEqual(span(0, 300))
    const range = { groupId: 2, fromOffset: 0, nextOffset: 300 }
    const first = await database.stores.snapshots.read(range)
    expect(first.at(-1)?.lastOffset).toBe(99)
  })

  test('are dropped only once they retain nothing', async () => {
    for (let i = 0; i < 3; i++) {
      await write(2, 3)
      await slices.tidy()
    }
    await trim(2, 100)
    await trim(3, 99)
    await new BatchSlices(database.db).tidy()
    // Group 3 keeps a message of the first slice: its batch has moved, the rest is gone.
    expect(await tables()).toEqual(['1', '2', '3'])
    expect(await read(2)).toEqual(span(100, 300))
    expect(await read(3)).toEqual(span(99, 300))
    await trim(2, 300)
    await trim(3, 300)
    await new BatchSlices(database.db).tidy()
    expect(await tables()).toEqual(['3'])
    await write(2)
    expect(await read(2)).toEqual(span(300, 400))
  })

  test('that are mostly deleted move the rest to the newest, where writing continues', async () => {
    await write(2, 3)
    await slices.tidy()
    await write(2)
    await trim(2, 200)
    await trim(3, 70)
    await slices.tidy()
    expect(await tables()).not.toContain('0')
    expect(await read(3)).toEqual(span(70, 100))
    expect(await shown(3)).toBe(3)
    await write(2, 3)
    expect(await read(3)).toEqual(span(70, 200))
    expect(await read(2)).toEqual(span(200, 300))
    await trim(3, 200)
    await write(3)
    expect(await read(3)).toEqual(span(200, 300))
  })

  test('that are mostly deleted lose nothing in the move, including message ids', async () => {
    const run = { id: 'ab'.repeat(16), at: 1_700_000_000_000, first: 0, count: 1 }
    const batches = Array.from({ length: 10 }, (_, i) =>
      batchAt(i, withDedupEntries([record(`m${i}`)], [run])),
    )
    await database.stores.partitions.flush([delta({ batches })])
    ends.set(2, { index: 1, offset: 10, start: 0 })
    await slices.tidy()
    await trim(2, 9)
    const rows = () =>
      database.db.selectFrom('record_batches').selectAll().where('base_offset', '=', 9).execute()
    const [before] = await rows()
    await slices.tidy()
    const [after] = await rows()
    expect(after!.slice).toBeGreaterThan(before!.slice)
    expect({ ...after, slice: 0 }).toEqual({ ...before, slice: 0 })
    expect(await database.stores.partitions.dedupEntries(2)).toEqual([{ baseOffset: 9, entries: [run] }])
  })

  test('are kept while they are being read, without blocking other queries', async () => {
    await write(2)
    await slices.tidy()
    await trim(2, 100)
    await database.db.transaction().execute(async (reader) => {
      await sql`SELECT count(*) FROM messages`.execute(reader)
      // Opening a slice, writes and reads are not blocked meanwhile.
      expect(await slices.tidy()).toEqual({ dropped: 0 })
      await write(2)
      expect(await read(2)).toEqual(span(100, 200))
    })
    expect((await slices.tidy()).dropped).toBeGreaterThan(0)
    expect(await tables()).not.toContain('0')
  })
})

describe('a cleanup of 30 slices', () => {
  beforeEach(async () => {
    for (let i = 0; i < 30; i++) {
      await write(2)
      await slices.tidy()
    }
  })

  test('measures only those in which a log start has moved, and a few in rotation', async () => {
    const changed = new ChangedSlices()
    const round = async (): Promise<readonly number[]> => {
      const found = await changed.find(database.db, 30)
      for (const slice of found) changed.settle(slice)
      return found
    }
    await trim(2, 150)
    expect(await round()).toEqual(span(0, 30))
    expect(await round()).toEqual(span(8, 16))
    await trim(2, 400)
    expect(await round()).toEqual([1, 2, 3, ...span(16, 24)])
    expect(await round()).toEqual(span(24, 30))
    expect(await round()).toEqual(span(0, 8))
  })

  test('drops at once all that retention or the removal of a partition has emptied', async () => {
    const running = new BatchSlices(database.db)
    await running.tidy()
    await trim(2, 450)
    expect(await running.tidy()).toEqual({ dropped: 4 })
    expect(await read(2)).toEqual(span(450, 3000))
    await database.stores.partitions.drop(2, 1)
    await running.tidy()
    expect(await tables()).toEqual(['30'])
  })
})

test('all slices have the same autovacuum settings', async () => {
  await database.stores.partitions.flush([delta({ batches: [batchAt(0, [record('a')])] })])
  await slices.openNext()
  const { rows } = await sql`
    SELECT toast.reloptions AS options,
      (SELECT count(*) FROM pg_attribute WHERE attrelid = slice.oid AND attnum > 0 AND attstattarget = 0) AS columns
    FROM pg_class AS slice JOIN pg_class AS toast ON toast.oid = slice.reltoastrelid
    WHERE slice.relname IN ('record_batches_0', 'record_batches_1')`.execute(database.db)
  const quiet = { options: ['autovacuum_vacuum_insert_threshold=-1'], columns: 5 }
  expect(rows).toEqual([quiet, quiet])
})
