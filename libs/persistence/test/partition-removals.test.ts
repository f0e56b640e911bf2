import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { LeftoverBatches, PartitionRemovals, PartitionStore } from '@sluice/persistence'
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
  const store = new PartitionStore()
  const removals = new PartitionRemovals()
  for (const groupId of [2, 3, 4])
    await store.flush(db, [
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
        sequences: [{ producerId: 7n, epoch: 0, lastSequence: 0, at: 1, batches: [] }],
        fenced: [{ id: 'ab'.repeat(16), end: 0 }],
      }),
    ])
  expect([...(await removals.stored(db))].sort()).toEqual([2, 3, 4])
  await removals.remove(db, [2, 4, 9])
  await removals.remove(db, [2, 4, 9])
  await new LeftoverBatches().delete(db, new AbortController().signal)
  expect([...(await removals.removed(db))].sort()).toEqual([2, 4, 9])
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
  expect([...(await store.loadAll(db, [2, 3, 4])).keys()]).toEqual([3])
  for (const groupId of [8, 9]) await store.drop(db, groupId, 1)
  await removals.forget(db, [2, 9])
  expect([...(await store.dropped(db)).keys()]).toEqual([8])
  expect([...(await removals.removed(db))]).toEqual([4])
})
