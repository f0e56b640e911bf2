import { Readable } from 'node:stream'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { sql } from 'kysely'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'
import { batchAt, delta, record } from './delta.js'

const CURSOR = { consumerId: 1, cursor: 1, grants: [] }

let database: TestDatabase

beforeAll(async () => {
  database = await createTestDatabase()
})

afterAll(() => database.drop())

function restore(groupId: number, { nextOffset = 1 } = {}): Promise<void> {
  const state = { appliedIndex: 9, appliedTerm: 2, nextOffset, logStart: 0, cursors: [CURSOR], sequences: [] }
  return database.stores.snapshots.restore(
    { groupId, topic: 'orders', number: 1, state, configuration: Uint8Array.of(7) },
    { keepTo: undefined, batches: Readable.from([[batchAt(0, [record('new')])]]) },
  )
}

async function storedOf(groupId: number): Promise<unknown> {
  const { db, stores } = database
  await stores.partitions.check(groupId)
  const rowsOf = async (table: string): Promise<unknown> => {
    const query = sql`SELECT to_jsonb(r) - 'group_id' - 'seal' AS row FROM ${sql.table(table)} AS r WHERE group_id = ${groupId}`
    return (await query.execute(db)).rows
  }
  const tables = ['partition_state', 'record_batches', 'batch_ranges', 'copied_batches']
  return [await stores.partitions.load(groupId), ...(await Promise.all(tables.map(rowsOf)))]
}

test('new partitions share a transaction, and end up like one whose restore has replaced older rows', async () => {
  const { db, stores } = database
  const cursors = [{ ...CURSOR, consumerId: 5 }]
  await stores.partitions.flush([delta({ groupId: 2, batches: [batchAt(0, [record('old')])], cursors })])
  await stores.copied.add(3, [batchAt(0, [record('new')])])
  await Promise.all([2, 3, 4].map((groupId) => restore(groupId)))
  const { rows } = await sql<{ ids: number[] }>`
    SELECT array_agg(group_id ORDER BY group_id) AS ids FROM partition_state GROUP BY xmin::text ORDER BY 1`.execute(
    db,
  )
  expect(rows).toEqual([{ ids: [2] }, { ids: [3, 4] }])
  expect([await storedOf(3), await storedOf(4)]).toEqual([await storedOf(2), await storedOf(2)])
})

test('a snapshot that lacks batches is rejected, and the others of its transaction are stored', async () => {
  const outcomes = await Promise.allSettled([restore(5), restore(6, { nextOffset: 2 })])
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected'])
  expect([...(await database.stores.partitions.loadCopies([5, 6])).keys()]).toEqual([5])
})
