import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { sql } from 'kysely'
import { batchAt, delta, record } from './delta.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'

let database: TestDatabase

beforeEach(async () => {
  database = await createTestDatabase()
})

afterEach(() => database.drop())

const FAULTS = [
  { when: 'STATEMENT', fault: "RAISE 'no room'" },
  { when: 'ROW', fault: "RAISE 'no room'" },
  { when: 'STATEMENT', fault: 'PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(10)' },
  { when: 'ROW', fault: 'PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(10)' },
]

test.each(FAULTS)(
  'a COPY that meets $fault at a $when stores nothing, and can be retried',
  async ({ when, fault }) => {
    const { db, stores } = database
    // Larger than the socket's buffer.
    const batch = batchAt(0, [record(Buffer.alloc(12_000_000, 'x'))])
    await sql
      .raw(
        `
    CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${fault}; END $$;
    CREATE TRIGGER fail BEFORE INSERT ON record_batches FOR EACH ${when} EXECUTE FUNCTION fail()`,
      )
      .execute(db)
    await expect(stores.partitions.flush([delta({ batches: [batch] })])).rejects.toThrow(
      /no room|onnection|EPIPE|ECONNRESET/,
    )
    expect(await stores.partitions.load(2)).toBeUndefined()
    await sql`DROP TRIGGER fail ON record_batches`.execute(db)
    await stores.partitions.flush([delta({ batches: [batch] })])
    const [stored] = await stores.batches.read(2, 0, 1)
    expect(Buffer.compare(stored!, batch.bytes)).toBe(0)
  },
)
