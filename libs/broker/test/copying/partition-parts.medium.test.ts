import { Readable } from 'node:stream'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { logTicketHash, ticketHash, topicTicketHashes } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { PartitionState, ticketPagesOf, ticketsIn } from '@sluice/partition'
import type { Stores } from '@sluice/persistence'
import { createTestDatabase, MemoryDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import { DatabaseSnapshots } from '../../src/copying/database-snapshots.js'
import { filledPartition, PART_NAMES } from './filled-partition.js'
import { prepareSnapshot } from './prepared-snapshot.js'

const CONFIGURATION = Uint8Array.of(1)
const TICKET = 'c'.repeat(32)

let database: TestDatabase

beforeAll(async () => {
  database = await createTestDatabase()
})

afterAll(() => database.drop())

const infoOf = (groupId: number) => ({ groupId, topic: 'orders', number: groupId }) as PartitionInfo

/** Restores a state without parts, and keeps the batches. */
async function restoreBlank(stores: Stores, groupId: number): Promise<void> {
  const state = filledPartition().snapshot(() => false)
  await stores.snapshots.restore(
    { ...infoOf(groupId), state, configuration: CONFIGURATION },
    { keepTo: state.nextOffset, batches: Readable.from([]) },
  )
}

async function tablesWithRowsOf(groupId: number): Promise<readonly string[]> {
  const { rows: tables } = await sql<{ name: string }>`
    SELECT relname::text AS name FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
    WHERE relkind = 'r' AND NOT relispartition AND attname = 'group_id' ORDER BY relname`.execute(database.db)
  const found: string[] = []
  for (const { name } of tables) {
    const { rows } = await sql`SELECT FROM ${sql.table(name)} WHERE group_id = ${groupId}`.execute(
      database.db,
    )
    if (rows.length > 0) found.push(name)
  }
  return found
}

test.each(PART_NAMES)('the filled partition has the part %s', (name) => {
  expect(filledPartition().drain(infoOf(2))![name]).toBeDefined()
})

test.each([
  ['PostgreSQL', () => Promise.resolve(database.stores)],
  ['memory', () => new MemoryDatabase().open()],
])('in %s, every part survives a flush, a snapshot and a restore', async (_name, open) => {
  const stores = await open()
  const reload = async (groupId: number) => {
    const state = new PartitionState(await stores.partitions.load(groupId))
    state.checkConsistency()
    return state.snapshot()
  }
  const filled = filledPartition()
  await stores.partitions.flush([filled.drain(infoOf(2))!])
  expect(await reload(2)).toEqual(filled.snapshot())

  const snapshots = new DatabaseSnapshots(stores)
  const [from, to] = [
    { stores, info: infoOf(2) },
    { stores, info: infoOf(3) },
  ]
  const source = await snapshots.open(from.info, () => CONFIGURATION)
  const restored = await snapshots.restore(to.info, await prepareSnapshot(source, { from, to }))
  expect(new PartitionState(restored).snapshot()).toEqual(filled.snapshot())
  expect(await reload(3)).toEqual(filled.snapshot())
  expect(await stores.tickets.find(3, [TICKET])).toMatchObject([{ offset: 2 }])
  expect((await stores.partitions.loadAll([3])).get(3)).not.toHaveProperty('storedTickets')

  await restoreBlank(stores, 3)
  expect(await stores.tickets.find(3, [TICKET])).toEqual([])
  expect(await reload(3)).toEqual(new PartitionState(filled.snapshot(() => false)).snapshot())
})

test.each([
  ['PostgreSQL', () => Promise.resolve(database.stores)],
  ['memory', () => new MemoryDatabase().open()],
])(
  'in %s, a ticket lasts while its job is unfinished, for the retention, and while it has an outcome',
  async (_name, open) => {
    const { tickets, partitions } = await open()
    const hashOf = (offset: number) => String(offset).padStart(32, '0')
    const rows = Array.from({ length: 5000 }, (_, offset) => ({ hash: hashOf(offset), offset, at: 0 }))
    await partitions.flush([{ ...filledPartition().drain(infoOf(6))!, storedTickets: ticketPagesOf(rows) }])
    expect((await tickets.pages(6, 4500)).flatMap(ticketsIn)).toEqual(rows.slice(0, 4500))
    expect((await tickets.pages(6, 4500, 4200)).flatMap(ticketsIn)).toEqual(rows.slice(300, 4500))
    expect(await tickets.holders()).toContain(6)
    const keptAt = async (now: number, unfinishedFrom: number, countMax = 5000) => {
      await tickets.expire(
        6,
        { now, unfinishedFrom, before: now - 10, countMax, hasOutcome: (offset) => offset === 0 },
        new AbortController().signal,
      )
      return (await tickets.find(6, [0, 50, 150, 250, 4999].map(hashOf))).map(({ offset }) => offset)
    }
    expect(await keptAt(100, 100)).toEqual([0, 50, 150, 250, 4999])
    expect(await keptAt(109, 200)).toEqual([0, 50, 150, 250, 4999])
    expect(await keptAt(110, 200)).toEqual([0, 150, 250, 4999])
    // A redrive has reopened a job.
    expect(await keptAt(115, 150)).toEqual([0, 150, 250, 4999])
    expect(await keptAt(120, 300)).toEqual([0, 150, 250, 4999])
    expect(await keptAt(130, 300)).toEqual([0, 4999])
    expect(await keptAt(130, 300, 1)).toEqual([4999])
  },
)

test.each([
  ['PostgreSQL', () => Promise.resolve(database.stores)],
  ['memory', () => new MemoryDatabase().open()],
])('in %s, keyless tickets do not evict the tickets of dedup keys', async (_name, open) => {
  const { tickets, partitions } = await open()
  const rows = [
    ...['a', 'b', 'c'].map((ticket) => ticketHash(TICKET, ticket)),
    logTicketHash('cancelled', '1.1'),
    ...['outbox', '1.1', '2.2'].map((ticket) => topicTicketHashes(ticket)[0]!.hash),
  ].map((hash, offset) => ({ hash, offset, at: 0 }))
  await partitions.flush([{ ...filledPartition().drain(infoOf(7))!, storedTickets: ticketPagesOf(rows) }])
  const offsets = async (countMax: number) =>
    (await tickets.pages(7, 100, countMax)).flatMap(ticketsIn).map(({ offset }) => offset)
  expect(await offsets(2)).toEqual([1, 2, 5, 6])
  const expiry = { now: 2, unfinishedFrom: 0, before: 1, countMax: 2, hasOutcome: () => false }
  await tickets.expire(7, expiry, new AbortController().signal)
  expect(await offsets(100)).toEqual([1, 2, 5, 6])
})

test('a restore and a removal empty the tables of every part', async () => {
  const { stores } = database
  await stores.partitions.flush([4, 5].map((groupId) => filledPartition().drain(infoOf(groupId))!))
  await restoreBlank(stores, 4)
  expect(await tablesWithRowsOf(4)).toEqual(['batch_ranges', 'partition_state'])
  await stores.removals.remove([5])
  expect(await tablesWithRowsOf(5)).toEqual(['leftover_batches', 'removed_groups'])
})
