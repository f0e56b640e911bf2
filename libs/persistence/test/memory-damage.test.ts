import { beforeEach, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { ticketPagesOf } from '@sluice/partition'
import { damagedRelationOf, type Stores } from '@sluice/persistence'
import { MemoryDatabase } from '@sluice/persistence/testing'
import { delta } from './delta.js'

// The simulation relies on these behaviours of PostgreSQL's stores, which `libs/broker/test/repair` tests.

const ALONE = { groupIds: () => [2], isReplaceable: () => Promise.resolve(false) }

let database: MemoryDatabase
let stores: Stores

beforeEach(async () => {
  database = new MemoryDatabase()
  stores = await database.open()
  const cursors = [{ consumerId: 1, cursor: 0, grants: [] }]
  const storedTickets = ticketPagesOf([{ hash: 'c'.repeat(32), offset: 0, at: 1 }])
  await stores.partitions.flush([delta({ nextOffset: 1, cursors, storedTickets })])
})

test('an altered ticket fails a copy of its partition, but not the opening of its replica', async () => {
  database.damageRandomRow('alter', new SeededRandom(1), 'job_tickets')
  expect((await stores.partitions.loadAll([2])).size).toBe(1)
  expect(await stores.partitions.loadCopies([2]).catch(damagedRelationOf)).toBe('job_tickets')
})

test('a salvage corrects an altered Raft group id', async () => {
  const tables = database.snapshot()
  Object.assign(tables.partitions.get(2)!.state, { group_id: 3 })
  const difference = { table: 'partition_state', scope: 2, bucket: 0, count: 0, digest: 1 } as const
  database.restore({ ...tables, proofDifferences: [difference] })
  await stores.damage.salvage({ ...ALONE, isReplaceable: () => Promise.resolve(true) })
  expect(await stores.partitions.load(2)).toMatchObject({ isRestoring: true })
})

test('cursors return from quarantine after their rewrite from memory was interrupted', async () => {
  const state = await stores.partitions.load(2)
  database.damage({ kind: 'state', groupId: 2 })
  await stores.damage.salvage({ ...ALONE, local: { has: () => true, rewrite: () => Promise.resolve(false) } })
  expect(await stores.damage.salvage(ALONE)).toMatchObject([{ irreplaceable: [2] }])
  database.damage({ kind: 'recovery' })
  await stores.damage.salvage(ALONE)
  expect(await stores.partitions.load(2)).toEqual(state)
})
