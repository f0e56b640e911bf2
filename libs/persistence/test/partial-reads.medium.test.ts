import { createHash } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import type { ScheduleEntry } from '@sluice/domain'
import {
  encodeLease,
  FINAL_STATES,
  PartitionState,
  ScheduleChanges,
  scheduledKeyOf,
  ticketPagesOf,
} from '@sluice/partition'
import { isDamage, type ScheduleIndexState } from '@sluice/persistence'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import pg from 'pg'
import { delta } from './delta.js'

let database: TestDatabase
/** The proofs ignore its changes, as they ignore those of a faulty disk. */
let disk: pg.Client
let groupId = 1

beforeAll(async () => {
  database = await createTestDatabase()
  disk = new pg.Client(database.url)
  await disk.connect()
})

afterAll(async () => {
  await disk.end()
  await database.drop()
})

async function expectDamage(read: Promise<unknown>): Promise<void> {
  expect(await read.catch((error: unknown) => isDamage(error) || error)).toBe(true)
}

describe('a schedule index', () => {
  const add = (dueAt: number, name?: string): ScheduleEntry => {
    const details =
      name?.startsWith('r') === true ? { setBy: { name: 'ci', keyId: 'key', hourlyTicks: 1 } } : {}
    return { kind: 'add', message: { dueAt, name, key: null, value: Buffer.from('a'), details } }
  }
  const apply = (state: ScheduleIndexState, entries: readonly ScheduleEntry[]) => {
    const changes = new ScheduleChanges(state.round)
    for (const [i, entry] of entries.entries()) changes.apply(entry, state.indexedTo + i)
    return database.stores.scheduleIndexes.apply(state, changes, {
      indexedTo: state.indexedTo + entries.length,
      leaderEpoch: 1,
    })
  }
  const indexOf = async (entries: readonly ScheduleEntry[]) =>
    apply(await database.stores.scheduleIndexes.create(++groupId, 'orders', 0), entries)
  const messages = () => database.stores.scheduledMessages
  const ALL = { from: [0, 0], until: 100, countMax: 1000 } as const
  const ENTRIES = [add(1), add(2, 'ra'), add(3, 'rb')]

  test.each<[string, (state: ScheduleIndexState) => Promise<unknown>]>([
    ['a release', (state) => messages().waiting(state, ALL)],
    ['log cleaning', (state) => messages().withKeys(state, [[3, 2]])],
    ['a move', (state) => messages().atKeys(state, [[3, 2]])],
    ['a lookup', (state) => messages().named(state, ['rb'])],
    ['a list', (state) => messages().recurring(state, { after: 'a', countMax: 5 })],
    [
      "an access key's list",
      (state) => messages().recurring(state, { after: '', countMax: 5, keyId: 'key' }),
    ],
    ['a count', (state) => messages().usageByKey(state)],
    ['a cancellation', (state) => apply(state, [{ kind: 'cancel', name: 'rb' }])],
    ['a removal', (state) => apply(state, [{ kind: 'remove', key: [3, 2] }])],
    [
      'any read after a restart',
      (state) => database.storesOn(database.db).scheduledMessages.named(state, ['ra']),
    ],
  ])('with a missing row fails %s', async (_name, use) => {
    await use(await indexOf(ENTRIES))
    const state = await indexOf(ENTRIES)
    await disk.query(`DELETE FROM scheduled_messages WHERE index_id = ${state.id} AND sequence = 2`)
    await expectDamage(use(state))
  })

  test.each([`value = 'b'`, 'due_at = 999', `name = 'rc'`])(
    'does not release a row altered to %s',
    async (change) => {
      const state = await indexOf(ENTRIES)
      await disk.query(
        `UPDATE scheduled_messages SET ${change} WHERE index_id = ${state.id} AND sequence = 2`,
      )
      await expectDamage(messages().waiting(state, ALL))
    },
  )

  test('does not release a cancelled message whose row has reappeared', async () => {
    const before = await indexOf(ENTRIES)
    await disk.query(
      `CREATE TEMP TABLE older AS SELECT * FROM scheduled_messages WHERE index_id = ${before.id} AND name = 'ra'`,
    )
    const state = await apply(before, [{ kind: 'cancel', name: 'ra' }])
    await disk.query('INSERT INTO scheduled_messages TABLE older')
    await expectDamage(messages().waiting(state, ALL))
  })

  test('is not loaded at an altered position', async () => {
    const { id } = await indexOf(ENTRIES)
    await disk.query(`UPDATE schedule_indexes SET indexed_to = 1 WHERE id = ${id}`)
    await expectDamage(database.stores.scheduleIndexes.load(groupId))
  })

  test('of many buckets releases every message up to a missing one', async () => {
    const ids = ['a', '\uff21', '😀']
    let state = await indexOf(Array.from({ length: 9000 }, (_, n) => add(n % 9, `d${ids[n % 3]}${n}`)))
    expect(await database.storesOn(database.db).scheduledMessages.waiting(state, ALL)).toHaveLength(1000)
    await disk.query(`DELETE FROM scheduled_messages WHERE index_id = ${state.id} AND sequence = 4503`)
    for (let at = 0; at < 3; at++) {
      const keys = (await messages().waiting(state, ALL)).map(scheduledKeyOf)
      expect(keys).toEqual(Array.from({ length: 1000 }, (_, n) => [at, 9 * n + at]))
      state = await apply(state, [{ kind: 'round', round: { position: at, token: 'token', at, keys } }])
    }
    expect(await messages().named(state, ['da0'])).toEqual(new Map([['da0', undefined]]))
    await expectDamage(messages().waiting(state, ALL))
  })
})

describe('job outcomes', () => {
  const consumerId = 1
  const read = (from: number, to: number) =>
    database.stores.outcomes.read({ groupId, consumerId, from, to, states: FINAL_STATES, bytesMax: 2 ** 20 })

  /** Every job has a result, except job 100, which has failed. */
  async function finishJobs() {
    const partition = { groupId: ++groupId, topic: 'orders', number: groupId }
    const state = new PartitionState({
      appliedIndex: 0,
      appliedTerm: 0,
      nextOffset: 200,
      logStart: 0,
      cursors: [],
      sequences: [],
    })
    const apply = (operation: Parameters<typeof encodeLease>[0]) =>
      state.apply(state.appliedIndex + 1, 1, encodeLease(operation))
    const flush = () => database.stores.partitions.flush([state.drain(partition)!])
    apply({ kind: 'open-outcome-log', consumerId })
    for (let offset = 0; offset < 200; offset++) {
      const leased = { requestId: '0'.repeat(32), from: offset, to: offset + 1 }
      const jobs = [{ offset, timestamp: 1, isError: false, text: '7' }]
      apply({
        ...leased,
        ...(offset === 100 && { isDead: true }),
        kind: 'lease',
        consumerId,
        attempt: 1,
        at: 1,
        until: 2,
      })
      apply({ kind: 'acknowledge', consumerId, messages: [leased], finished: { at: 1, jobs } })
    }
    await flush()
    expect((await read(0, Infinity)).outcomes).toHaveLength(200)
    return { apply, flush }
  }

  test.each([
    ['a lost failure', `DELETE FROM outcome_chunks WHERE state = 'failed'`],
    ['a lost result', 'DELETE FROM outcome_chunks WHERE first_offset = 96'],
    [
      'an altered result',
      `UPDATE outcome_chunks SET outcomes = replace(outcomes, '7', '6') WHERE first_offset = 96`,
    ],
  ])('with %s fail only the reads and removals near it', async (_name, damage) => {
    const { apply, flush } = await finishJobs()
    await disk.query(`${damage} AND group_id = ${groupId}`)
    await expectDamage(read(100, 101))
    await expectDamage(read(0, Infinity))
    expect((await read(128, Infinity)).outcomes).toHaveLength(72)
    apply({ kind: 'drop-outcome', consumerId, offset: 100 })
    await expectDamage(flush())
  })

  test('are checked together with those of a consumer that shares their buckets', async () => {
    await finishJobs()
    await sql`
      INSERT INTO outcome_chunks (group_id, consumer_id, first_offset, last_offset, last_sequence, state, outcomes)
      SELECT group_id, consumer_id + (1 << 24), first_offset, last_offset, last_sequence, state, outcomes
      FROM outcome_chunks WHERE group_id = ${groupId}`.execute(database.db)
    expect((await read(0, Infinity)).outcomes).toHaveLength(200)
    await disk.query(
      `DELETE FROM outcome_chunks WHERE group_id = ${groupId} AND consumer_id = 1 AND state = 'failed'`,
    )
    await expectDamage(read(100, 101))
  })

  const loseFailure = (levels: number) =>
    disk.query(`
      DELETE FROM outcome_chunks WHERE group_id = ${groupId} AND state = 'failed';
      DELETE FROM row_proofs USING generate_series(0, ${levels}) AS level
      WHERE scope = ${groupId} AND table_name = concat_ws('/', 'outcome_chunks', nullif(level, 0))
        AND bucket = outcome_bucket(${consumerId}, 'failed', 100) >> (8 * level)`)

  test.each([0, 1, 2, 3])(
    'that are lost with their proof and %i subtotals fail a read, also after a later write',
    async (levels) => {
      await finishJobs()
      await disk.query(`CREATE TABLE later_${groupId} AS SELECT * FROM outcome_chunks WHERE group_id = ${groupId} AND state = 'failed';
      UPDATE later_${groupId} SET first_offset = 101, last_offset = 101`)
      await loseFailure(levels)
      await expectDamage(read(100, 101))
      await expectDamage(read(0, Infinity))
      await sql
        .raw(`INSERT INTO outcome_chunks TABLE later_${groupId}; DROP TABLE later_${groupId}`)
        .execute(database.db)
      await expectDamage(read(100, 101))
    },
  )

  test('that are lost with every proof of their partition fail a read', async () => {
    await finishJobs()
    await disk.query(
      `DELETE FROM outcome_chunks WHERE group_id = ${groupId}; DELETE FROM row_proofs WHERE scope = ${groupId}`,
    )
    await expectDamage(read(100, 101))
  })

  test('leave no subtotal after their partition is removed', async () => {
    await finishJobs()
    await loseFailure(0)
    await database.stores.removals.remove([groupId])
    expect((await disk.query(`SELECT * FROM row_proofs WHERE scope = ${groupId}`)).rows).toEqual([])
  })

  test('are not copied as empty if their cursor is lost', async () => {
    await finishJobs()
    await disk.query(`DELETE FROM consumer_cursors WHERE group_id = ${groupId}`)
    await expectDamage(read(0, Infinity))
  })

  test('are repaired by a copy, unless that is damaged too', async () => {
    const { outcomes: store, partitions, snapshots, copied } = database.stores
    await finishJobs()
    const state = { ...(await partitions.load(groupId))!, logStart: 200 }
    const { outcomes } = await read(0, Infinity)
    const stage = () =>
      store
        .unstage(groupId)
        .then(() => store.stage(0, { groupId, consumerId, from: 0, to: Infinity }, outcomes))
    const restore = () =>
      snapshots.restore(
        { groupId, topic: 'orders', number: groupId, state, configuration: new Uint8Array(1) },
        {
          keepTo: undefined,
          batches: copied.read({ groupId, from: 200, to: 200 }),
          outcomes: { kept: new Map(), stagedCount: 1 },
        },
      )
    await disk.query(`DELETE FROM outcome_chunks WHERE group_id = ${groupId} AND state = 'failed'`)
    await stage()
    await disk.query(`UPDATE copied_outcomes SET outcomes = ''`)
    await expectDamage(restore())
    await stage()
    await restore()
    expect((await read(0, Infinity)).outcomes).toEqual(outcomes)
  })
})

test.each([
  ['lost', 'DELETE FROM job_tickets'],
  ['altered', 'UPDATE job_tickets SET message_offset = 2'],
])('a ticket that is %s fails its lookup, a backup and a copy', async (_name, damage) => {
  const { partitions, tickets } = database.stores
  const rows = [0, 1].map((offset) => ({
    hash: createHash('md5').update(`${offset}`).digest('hex'),
    offset,
    at: 1,
  }))
  await partitions.flush([delta({ groupId: ++groupId, number: groupId, storedTickets: ticketPagesOf(rows) })])
  await disk.query(`${damage} WHERE group_id = ${groupId} AND message_offset = 1`)
  expect(await tickets.find(groupId, [rows[0]!.hash, '0'.repeat(32)])).toEqual([rows[0]])
  await expectDamage(tickets.find(groupId, [rows[1]!.hash]))
  await expectDamage(tickets.pages(groupId, 9))
  await expectDamage(partitions.load(groupId))
})

test('a ticket that is lost with its proof fails its lookup and a backup', async () => {
  const { partitions, tickets } = database.stores
  const ticket = { hash: 'a'.repeat(32), offset: 0, at: 1 }
  await partitions.flush([
    delta({ groupId: ++groupId, number: groupId, storedTickets: ticketPagesOf([ticket]) }),
  ])
  await disk.query(`DELETE FROM job_tickets WHERE group_id = ${groupId};
    DELETE FROM row_proofs WHERE scope = ${groupId} AND table_name = 'job_tickets'`)
  await expectDamage(tickets.find(groupId, [ticket.hash]))
  await expectDamage(tickets.pages(groupId, 9))
})

test('a ticket lookup fails if the database is older than the last flush', async () => {
  const { partitions, tickets } = database.stores
  const flushed = delta({ groupId: ++groupId, number: groupId })
  await partitions.flush([flushed])
  const findAfter = (index: number) => tickets.find(groupId, ['a'.repeat(32)], index)
  expect(await findAfter(flushed.appliedIndex)).toEqual([])
  await expect(findAfter(flushed.appliedIndex + 1)).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
})
