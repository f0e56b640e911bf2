import { expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { sql } from 'kysely'
import { BatchSlices } from '../src/batches/slice-cleanup.js'
import { prepared } from '../src/connection/prepared-statements.js'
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

test('a plan that scans a small table is replaced after the table has grown, also without autovacuum', async () => {
  const database = await createTestDatabase()
  try {
    await database.db.transaction().execute(async (db) => {
      await sql`CREATE TABLE grown (id int PRIMARY KEY); ANALYZE grown`.execute(db)
      const indexScansAfter = async (runs: number): Promise<number> => {
        for (let i = 0; i < runs; i++) await prepared`SELECT id FROM grown WHERE id = 1`.execute(db)
        const { rows } = await sql<{ scans: number }>`
          SELECT pg_stat_get_xact_numscans('grown_pkey'::regclass) AS scans`.execute(db)
        return rows[0]!.scans
      }
      expect(await indexScansAfter(1)).toBe(0)
      await sql`INSERT INTO grown SELECT generate_series(1, 2000)`.execute(db)
      expect(await indexScansAfter(1)).toBe(0)
      expect(await indexScansAfter(300)).toBeGreaterThan(0)
    })
  } finally {
    await database.drop()
  }
})
