import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { sql } from 'kysely'
import { batchAt, delta, record } from './delta.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'

let database: TestDatabase

beforeAll(async () => {
  database = await createTestDatabase()
})

afterAll(() => database.drop())

test('removing partitions deletes only their rows, and keeps tombstones until they are forgotten', async () => {
  const { db } = database
  for (const groupId of [2, 3, 4])
    await database.stores.partitions.flush([
      delta({
        groupId,
        number: groupId,
        batches: [batchAt(0, [record('a')])],
        cursors: [
          {
            consumerId: 1,
            cursor: 1,
            grants: [],
            leases: [{ state: 'blocked', from: 0, key: 7, offsets: [0] }],
            knownFrom: 0,
            outcomes: [{ from: 0, text: '\n[2,1,1,"cancelled",0]' }],
          },
        ],
        sequences: {
          changed: [{ producerId: 7n, epoch: 0, lastSequence: 0, at: 1, batches: [] }],
          removed: [],
        },
        fenced: [{ id: 'ab'.repeat(16), end: 0 }],
      }),
    ])
  expect([...(await database.stores.removals.stored())].sort()).toEqual([2, 3, 4])
  await database.stores.removals.remove([2, 4, 9])
  await database.stores.removals.remove([2, 4, 9])
  await database.stores.leftovers.delete(new AbortController().signal)
  expect([...(await database.stores.removals.removed())].sort()).toEqual([2, 4, 9])
  const tables = [
    'record_batches',
    'consumer_cursors',
    'consumer_leases',
    'job_outcomes',
    'producer_sequences',
    'fenced_keys',
    'partition_state',
  ]
  for (const table of tables) {
    const { rows } = await sql<{
      group_id: number
    }>`SELECT DISTINCT group_id FROM ${sql.table(table)}`.execute(db)
    expect(rows).toEqual([{ group_id: 3 }])
  }
  expect([...(await database.stores.partitions.loadAll([2, 3, 4])).keys()]).toEqual([3])
  for (const groupId of [8, 9]) await database.stores.partitions.drop(groupId, 1)
  await database.stores.removals.forget([2, 9])
  expect([...(await database.stores.partitions.dropped()).keys()]).toEqual([8])
  expect([...(await database.stores.removals.removed())]).toEqual([4])
})
