import { expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { sql } from 'kysely'
import { BatchSlices } from '../src/batches/slice-cleanup.js'
import { PartitionStore } from '../src/partition-state/partition-store.js'
import { createTestDatabase } from '../src/testing/test-database.js'
import { batchAt, delta, record } from './delta.js'

test('small flushes reuse their plans and still find a new slice, and large ones are planned anew', async () => {
  const database = await createTestDatabase()
  try {
    await database.db.connection().execute(async (db) => {
      const store = new PartitionStore(db, systemClock)
      for (let i = 0; i < 10; i++) {
        if (i === 8) await new BatchSlices(database.db, { sliceBytes: 1 }).openNext()
        await store.flush([delta({ previousIndex: i, batches: [batchAt(i, [record('a')], i + 1)] })])
      }
      await store.flush(Array.from({ length: 11 }, (_, i) => delta({ groupId: 10 + i, number: 10 + i })))
      const plans = await sql`
        SELECT generic_plans, custom_plans FROM pg_prepared_statements
        WHERE statement LIKE '%partition_state%'`.execute(db)
      expect(plans.rows).toEqual(Array.from({ length: 3 }, () => ({ generic_plans: 5, custom_plans: 5 })))
      const slices = await sql`SELECT count(*) FROM record_batches GROUP BY slice ORDER BY slice`.execute(db)
      expect(slices.rows).toEqual([{ count: 8 }, { count: 2 }])
    })
  } finally {
    await database.drop()
  }
})
