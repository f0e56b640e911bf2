import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { sql } from 'kysely'
import { HASH_EXAMPLES } from '../src/connection/hash-examples.js'
import { DatabaseView } from '../src/database-copy.js'
import { PROVEN } from '../src/proofs/proven-tables.js'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'
import { FORMAT_PROBE, setUnusualSettings } from '../src/testing/unusual-settings.js'
import { batchAt, delta, record } from './delta.js'

let database: TestDatabase

beforeEach(async () => {
  database = await createTestDatabase()
})

afterEach(() => database.drop())

async function damageInBackup(): Promise<readonly string[]> {
  const view = await DatabaseView.open(database.url)
  return view
    .hold()
    .then(() => view.damage())
    .finally(() => view.close())
}

test("a database's settings change neither values, nor proofs, nor a backup's checks", async () => {
  const probe = sql.raw(FORMAT_PROBE)
  const usual = await probe.execute(database.db)
  await setUnusualSettings(database)
  const db = await database.open()
  expect(await probe.execute(db)).toEqual(usual)
  expect(await db.transaction().execute((transaction) => probe.execute(transaction))).toEqual(usual)

  const { partitions } = database.storesOn(db)
  const cursors = [{ consumerId: 1, cursor: 1, grants: [] }]
  const written = delta({ batches: [batchAt(0, [record('é')])], cursors })
  await partitions.flush([written])
  expect(await partitions.load(written.groupId)).toMatchObject({ cursors })
  expect(await damageInBackup()).toEqual([])
})

test("a broker's session has the settings by which the triggers of the proofs recognise it", async () => {
  const { rows } = await sql`
    SELECT current_setting('idle_in_transaction_session_timeout') AS timeout, current_setting('sluice.broker') AS broker`.execute(
    database.db,
  )
  expect(rows).toEqual([{ timeout: '2min', broker: 'on' }])
})

test('a server that hashes differently is rejected by a broker and by a backup', async () => {
  await sql`
    CREATE FUNCTION hashint8extended(bigint, bigint) RETURNS bigint LANGUAGE sql AS 'SELECT $2';
    ALTER DATABASE ${sql.id(new URL(database.url).pathname.slice(1))} SET search_path = public, pg_catalog`.execute(
    database.db,
  )
  await expect(database.open()).rejects.toThrow('computes other hashes')
  await expect(damageInBackup()).rejects.toThrow('computes other hashes')
})

test('every type in a proven table has a hash example, except JSON, which is hashed as bytes', async () => {
  const { rows } = await sql`
    SELECT DISTINCT atttypid::regtype AS type FROM pg_attribute
    WHERE attrelid = ANY(${Object.keys(PROVEN)}::regclass[]) AND attnum > 0 AND NOT attisdropped
      AND atttypid <> ALL(${HASH_EXAMPLES.map(([type]) => type)}::regtype[])`.execute(database.db)
  expect(rows).toEqual([{ type: 'jsonb' }])
})
