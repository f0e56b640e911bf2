import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { Replaced } from '@sluice/persistence'
import { createTestDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import { pino } from 'pino'
import { keepReplaced } from '../../src/repair/keep-replaced.js'
import { filledPartition } from '../copying/filled-partition.js'

const groupId = 2
let database: Awaited<ReturnType<typeof createTestDatabase>>

beforeEach(async () => {
  database = await createTestDatabase()
  await database.stores.partitions.flush([filledPartition().drain({ groupId, topic: 'orders', number: 1 })!])
})

afterEach(() => database.drop())

const rowsOf = async (text: string) => (await sql.raw<Record<string, string>>(text).execute(database.db)).rows
const kept = () => rowsOf("SELECT tablename FROM pg_tables WHERE tablename LIKE 'quarantined%'")

function keep(replaced: Replaced, freeBytes = 1e9): Promise<void> {
  const diskStats = () => ({ user: 'sluice', freeBytes, freeBytesMin: 1e6, totalBytes: 1e9 })
  return keepReplaced({ stores: database.stores, diskStats, logger: pino({ level: 'silent' }) }, replaced)
}

test.each<[string, Replaced]>([
  ['job_tickets', { kind: 'state', groupId }],
  ['record_batches', { kind: 'messages', groupId, from: 0, to: 100 }],
  ['metadata_state', { kind: 'metadata', groupId: 1 }],
])('replaced rows of %s can be read back exactly', async (table, replaced) => {
  await rowsOf('INSERT INTO metadata_state (applied_index, applied_term) VALUES (1, 1)')
  const before = await rowsOf(`SELECT old::text FROM ${table} AS old`)
  expect(before).not.toEqual([])
  await keep(replaced)
  const name = (await kept())[0]!['tablename']!
  expect(
    await rowsOf(
      `SELECT old::text FROM ${name}, json_populate_record(NULL::${table}, data) AS old WHERE table_name = '${table}'`,
    ),
  ).toEqual(before)
})

test('a retried salvage keeps its rows once, and for seven days', async () => {
  const { replaced } = database.stores.postgres!
  for (let i = 0; i < 2; i++) await keep({ kind: 'damaged', groupId })
  for (let hour = 0; hour < 7 * 24; hour++) await replaced.age()
  expect(await kept()).toHaveLength(1)
  await replaced.age()
  expect(await kept()).toEqual([])
})

test('without room, only the repair of proven damage continues', async () => {
  await expect(keep({ kind: 'state', groupId }, 1e6 + 100)).rejects.toThrow('no room')
  await keep({ kind: 'damaged', groupId }, 1e6 + 100)
  expect(await kept()).toEqual([])
  await rowsOf(
    "DO $$ BEGIN FOR i IN 1..1000 LOOP EXECUTE format('CREATE TABLE quarantined_replaced_%s ()', i); END LOOP; END $$",
  )
  await expect(keep({ kind: 'state', groupId })).rejects.toThrow('the quarantine is full')
})
