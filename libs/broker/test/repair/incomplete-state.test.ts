import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { MetadataState, type PartitionInfo } from '@sluice/metadata'
import {
  encodeAppend,
  encodeCompactCursors,
  encodeLease,
  FINAL_STATES,
  jobStatusOf,
  PartitionState,
} from '@sluice/partition'
import {
  CRASH_SAFETY_SETTINGS,
  damagedRelationOf,
  openPostgresStores,
  type Stores,
} from '@sluice/persistence'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { type Entry, EntryKind } from '@sluice/raft'
import pg from 'pg'
import type { Log } from '../../src/repair/accepted-state.js'
import { StateRepair } from '../../src/repair/state-repair.js'
import { filledPartition } from '../copying/filled-partition.js'

const GROUPS = [2, 3]
const STATE = filledPartition().snapshot((name) => name !== 'storedTickets')
const TRUNCATED: Log = {
  compactedIndex: STATE.appliedIndex,
  lastIndex: STATE.appliedIndex,
  term: () => STATE.appliedTerm,
  read: () => Promise.resolve([]),
}

let database: TestDatabase
let stores: Stores
let psql: pg.Client

const infoOf = (groupId: number) =>
  ({ groupId, topic: 'orders', number: groupId, replicas: [1] }) as unknown as PartitionInfo
const loaded = async (groupId = 2) => new PartitionState(await stores.partitions.load(groupId)).snapshot()
const damagedTable = () => stores.partitions.loadAll([2]).then(() => 'none', damagedRelationOf)
const owner = { groupIds: () => GROUPS, isReplaceable: () => Promise.resolve(false) }

function repairWith(log: Log, metadata = new MetadataState()): StateRepair {
  const { signal } = new AbortController()
  return new StateRepair({
    ...owner,
    stores,
    signal,
    replicas: new Map(),
    metadata: () => metadata,
    logOf: () => log,
  })
}

beforeAll(async () => {
  database = await createTestDatabase()
  const options = { poolMax: 3, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  stores = await openPostgresStores({ ...options, url: database.url, compression: 'off', clock: systemClock })
  psql = new pg.Client(database.url)
  await psql.connect()
  // As with a lost page, no deletion cascades.
  await psql.query('SET session_replication_role = replica')
})

beforeEach(() => stores.partitions.flush(GROUPS.map((id) => filledPartition().drain(infoOf(id))!)))

afterEach(async () => {
  await stores.removals.remove(GROUPS)
  await stores.leftovers.deleteOf(GROUPS)
  await stores.damage.salvage(owner)
})

afterAll(async () => {
  await psql.end()
  await stores.close()
  await database.drop()
})

test.each([
  ['consumer_cursors', 'cursor = 0'],
  ['consumer_leases', `lease = '{'`],
  ['job_outcomes', 'first_offset = first_offset + 1'],
  ['producer_sequences', 'last_sequence = 1::bigint << 60'],
  ['fenced_keys', `fenced_at = 'epoch'`],
  ['dedup_keys', `keys = ''`],
  ['held_keys', 'message_at = message_at + 1'],
  ['source_positions', 'position = position + 1'],
  ['producer_transactions', `state = '{}'`],
  ['priority_spans', `spans = '{{0,1}}'`],
  ['aborted_ranges', 'last_offset = last_offset + 1'],
])(
  'altered and missing rows of %s fail only their partition, and are repaired from memory',
  async (table, change) => {
    const local = { has: () => true, rewrite: (groupId: number) => stores.rewrites.repair(groupId, STATE) }
    for (const statement of [`UPDATE ${table} SET ${change}`, `DELETE FROM ${table}`]) {
      await psql.query(`${statement} WHERE group_id = 2`)
      expect(await damagedTable()).toBe(table)
      expect(await stores.damage.salvage(owner)).toMatchObject([{ table, irreplaceable: [2] }])
      expect(await stores.damage.salvage({ ...owner, local })).toEqual([{ table, discarded: [] }])
      expect(await loaded()).toEqual(await loaded(3))
    }
  },
)

test.each([
  ['a missing state row', 'DELETE FROM partition_state WHERE group_id = 2'],
  [
    'an outdated state row',
    'UPDATE partition_state SET applied_index = 1, next_offset = 0 WHERE group_id = 2',
  ],
  [
    'missing proofs without a seal',
    'DELETE FROM row_proofs WHERE scope = 2; UPDATE partition_state SET seal = NULL',
  ],
  [
    'a state row that is lost with all proofs',
    'DELETE FROM row_proofs WHERE scope = 2; DELETE FROM partition_state WHERE group_id = 2',
  ],
  [
    'leases that are lost with their proof',
    `DELETE FROM consumer_leases WHERE group_id = 2; DELETE FROM row_proofs WHERE scope = 2 AND table_name = 'consumer_leases'`,
  ],
])('after %s, accepting the loss keeps the messages and the aborted ranges', async (_name, statement) => {
  await psql.query(statement)
  expect(await damagedTable()).toBe('partition_state')
  expect(await stores.damage.salvage(owner)).toMatchObject([{ irreplaceable: [2] }])
  await repairWith(TRUNCATED).acceptLoss(infoOf(2), (run) => run())
  await stores.partitions.check(2)
  const { appliedIndex, nextOffset, transactions } = STATE
  expect(await loaded()).toMatchObject({
    appliedIndex,
    nextOffset,
    transactions: { aborted: transactions!.aborted },
  })
  expect(await stores.batches.read(2, 1, 1e6)).toEqual(await stores.batches.read(3, 1, 1e6))
})

const WITH_WORKERS = {
  consumersOf: () => [2],
  consumer: () => ({ leases: {} }),
} as unknown as MetadataState

test.each([
  ['priority_spans', [{ from: 1, to: 5 }]],
  ['partition_state', [{ from: 1, to: 5 }]],
  ['source_positions', [{ from: 1, to: 2 }]],
])('after the loss of %s, the priority spans are %j', async (table, spans) => {
  await psql.query(`DELETE FROM ${table} WHERE group_id = 2`)
  const metadata = { consumersOf: () => [] } as unknown as MetadataState
  await repairWith(TRUNCATED, metadata).acceptLoss(infoOf(2), (run) => run())
  expect((await loaded()).prioritySpans).toEqual(spans)
})

test('lost cursors leave the leases and results of feature level 6', async () => {
  await psql.query('DELETE FROM consumer_cursors WHERE group_id = 2')
  await repairWith(TRUNCATED, WITH_WORKERS).acceptLoss(infoOf(2), (run) => run())
  const { leases, outcomes } = STATE.cursors[1]!
  expect((await loaded()).cursors).toMatchObject([{ cursor: 3, leases, outcomes }])
})

/** Job 1 is active, job 2 has no result, the others before 40 have one, and job 45 is cancelled. */
test.each([
  ['consumer_cursors', false, '7 active unknown 7 waiting cancelled'],
  ['consumer_cursors', true, '7 waiting waiting waiting waiting cancelled'],
  ['job_outcomes', false, '7 active unknown 7 waiting cancelled'],
  ['consumer_cursors job_outcomes', false, '7 active unknown 7 waiting cancelled'],
  ['consumer_cursors consumer_leases', false, '7 waiting waiting waiting waiting cancelled'],
  ['consumer_cursors outcome_chunks', false, 'unknown active waiting waiting waiting cancelled'],
  ['job_outcomes outcome_chunks', false, 'unknown active unknown unknown waiting waiting'],
])(
  'accepting the loss of %s (during a replay: %s) keeps what the other rows prove',
  async (tables, isReplaying, expected) => {
    await stores.removals.remove([2])
    await stores.leftovers.deleteOf([2])
    const [consumerId, requestId, timestamp] = [2, 'a'.repeat(32), 1]
    const records = Array.from({ length: 50 }, () => ({
      timestamp,
      key: null,
      value: Buffer.from('v'),
      headers: [],
    }))
    const jobs = Array.from({ length: 40 }, (_, offset) => ({
      offset,
      timestamp,
      isError: false,
      text: '7',
    })).toSpliced(1, 2)
    const messages = [
      { requestId, from: 0, to: 1 },
      { requestId, from: 2, to: 40 },
    ]
    const state = new PartitionState()
    const apply = (entry: Uint8Array) => state.apply(state.appliedIndex + 1, 1, entry)
    apply(encodeAppend(encodeRecordBatch({ records })))
    apply(encodeLease({ kind: 'open-outcome-log', consumerId }))
    apply(encodeLease({ kind: 'lease', consumerId, requestId, from: 0, to: 40, attempt: 1, at: 1, until: 9 }))
    apply(encodeLease({ kind: 'acknowledge', consumerId, messages, finished: { at: 1, jobs } }))
    apply(encodeLease({ kind: 'cancel', consumerId, offset: 45, timestamp, at: 1 }))
    const seek = {
      kind: 'set',
      consumerId,
      requestId: 'b'.repeat(32),
      offset: 1,
      forwardOnly: false,
    } as const
    if (isReplaying) apply(encodeLease({ ...seek, gaps: [[39, 40]] }))
    await stores.partitions.flush([state.drain(infoOf(2))!])
    await database.db.updateTable('partition_state').set({ compacted: isReplaying }).execute()
    for (const table of tables.split(' ')) await psql.query(`DELETE FROM ${table} WHERE group_id = 2`)

    const log = { ...TRUNCATED, compactedIndex: state.appliedIndex, lastIndex: state.appliedIndex }
    await repairWith(log, WITH_WORKERS).acceptLoss(infoOf(2), (run) => run())
    await stores.partitions.check(2)
    const accepted = new PartitionState(await loaded())
    accepted.checkConsistency()
    const leases = accepted.leases(consumerId, 2)
    const { outcomes } = await stores.outcomes.read({
      groupId: 2,
      consumerId,
      from: 0,
      to: 50,
      states: FINAL_STATES,
      bytesMax: 1e6,
    })
    const statuses = [0, 1, 2, 39, 40, 45].map((offset) => {
      const isRead =
        leases.isFinished(offset, undefined) && leases.outcomeLog!.mayHave(offset, offset + 1, FINAL_STATES)
      const outcome = outcomes.find((one) => isRead && one.offset === offset)
      const status = jobStatusOf(leases, { offset }, { timestamp, keyHash: undefined }, outcome)
      return status.result ?? status.state
    })
    expect(statuses.join(' ')).toBe(expected)
  },
)

test('an altered ticket fails a copy of its partition, but not the opening of its replica', async () => {
  await psql.query('UPDATE job_tickets SET message_at = message_at + 1 WHERE group_id = 2')
  expect(await damagedTable()).toBe('none')
  expect(await stores.partitions.loadCopies([2]).catch(damagedRelationOf)).toBe('job_tickets')
})

test('a partition whose Raft group id is altered is discarded, and can be restored', async () => {
  const state = (await stores.partitions.load(2))!
  await psql.query('UPDATE partition_state SET group_id = 4 WHERE group_id = 2')
  expect(await damagedTable()).toBe('partition_state')
  await stores.damage.salvage({ ...owner, isReplaceable: () => Promise.resolve(true) })
  expect(await stores.partitions.load(2)).toMatchObject({ isRestoring: true })
  await stores.snapshots.restore(
    { groupId: 2, topic: 'orders', number: 2, state, configuration: new Uint8Array(1) },
    { keepTo: state.nextOffset, batches: stores.copied.read({ groupId: 2, from: 0, to: 0 }) },
  )
  expect(await loaded()).toEqual(await loaded(3))
})

test('a complete log repairs the state', async () => {
  await stores.removals.remove([2])
  await stores.leftovers.deleteOf([2])
  const operation = {
    kind: 'set',
    consumerId: 1,
    requestId: 'a'.repeat(32),
    offset: 0,
    forwardOnly: false,
  } as const
  const data = encodeCompactCursors([operation])
  const state = new PartitionState()
  state.apply(1, 1, data)
  await stores.partitions.flush([state.drain(infoOf(2))!])
  await psql.query('DELETE FROM consumer_cursors WHERE group_id = 2')
  expect(await damagedTable()).toBe('consumer_cursors')
  const entry: Entry = { kind: EntryKind.COMMAND, index: 1, term: 1, data }
  const local = repairWith({
    compactedIndex: 0,
    lastIndex: 1,
    term: () => 1,
    read: () => Promise.resolve([entry]),
  })
  await stores.damage.salvage({ ...owner, local })
  expect(await loaded()).toEqual(state.snapshot())
})

test('a removal leaves no proofs, even of lost rows', async () => {
  await psql.query('DELETE FROM consumer_leases; DELETE FROM partition_state WHERE group_id = 2')
  await stores.removals.remove(GROUPS)
  expect((await psql.query('SELECT * FROM row_proofs WHERE scope IN (2, 3)')).rows).toEqual([])
})

test.each([
  ['the seal', 'DELETE FROM row_proofs WHERE scope = 2'],
  [
    'the parent proof',
    `DELETE FROM row_proofs WHERE scope = 2 AND table_name <> 'partition_state'; UPDATE partition_state SET seal = NULL`,
  ],
])('%s proves rows intact whose own proofs are lost', async (_name, statement) => {
  await psql.query(statement)
  expect(await damagedTable()).toBe('partition_state')
  await stores.damage.salvage(owner)
  expect(await loaded()).toEqual(await loaded(3))
})

test('an outdated subtotal fails reads of outcomes until it is recomputed', async () => {
  const range = { groupId: 2, consumerId: 2, from: 0, to: 3, states: FINAL_STATES, bytesMax: 1000 }
  const intact = await stores.outcomes.read(range)
  await psql.query(
    `INSERT INTO row_proofs VALUES (2, outcome_bucket(2, 'failed', 0) >> 16, 1, 1, 0, 'outcome_chunks/2')`,
  )
  expect(await stores.outcomes.read(range).catch(damagedRelationOf)).toBe('partition_state')
  await stores.damage.salvage(owner)
  expect(await stores.outcomes.read(range)).toEqual(intact)
})

test('accepting the loss of one proof keeps the cursors, keys and positions that match theirs', async () => {
  await psql.query(
    `DELETE FROM row_proofs WHERE scope = 2 AND table_name = 'partition_state'; UPDATE partition_state SET seal = NULL`,
  )
  await repairWith(TRUNCATED).acceptLoss(infoOf(2), (run) => run())
  const { sequences, sources, dedupKeys } = await loaded(3)
  expect(await loaded()).toMatchObject({
    sequences,
    sources,
    dedupKeys,
    cursors: [{ consumerId: 1 }, { consumerId: 2 }, { consumerId: 3 }],
  })
})

test('a repair from memory does not hide rows that were lost with their proofs, and that memory lacks', async () => {
  await psql.query(
    `DELETE FROM job_tickets WHERE group_id = 2; DELETE FROM row_proofs WHERE scope = 2 AND table_name = 'job_tickets'`,
  )
  expect(await damagedTable()).toBe('partition_state')
  const local = { has: () => true, rewrite: (groupId: number) => stores.rewrites.repair(groupId, STATE) }
  const range = { groupId: 2, consumerId: 2, from: 0, to: 3, states: ['failed'], bytesMax: 1000 } as const
  await stores.damage.salvage({ ...owner, local })
  expect(await stores.damage.salvage({ ...owner, local })).toMatchObject([
    { table: 'job_tickets', irreplaceable: [2] },
    { table: 'outcome_chunks', irreplaceable: [2] },
  ])
  expect(await damagedTable()).toBe('none')
  expect(await stores.tickets.find(2, ['c'.repeat(32)]).catch(damagedRelationOf)).toBe('job_tickets')
  expect(await stores.outcomes.read(range).catch(damagedRelationOf)).toBe('outcome_chunks')
  await repairWith(TRUNCATED).acceptLoss(infoOf(2), (run) => run())
  await stores.partitions.check(2)
  expect((await loaded()).cursors[1]).toMatchObject({
    cursor: 3,
    knownFrom: 3,
    leases: STATE.cursors[1]!.leases,
  })
})

test('the row counts in memory are those of the stored rows', async () => {
  const state = filledPartition()
  const counts = Object.entries(state.rowCounts(state.drain(infoOf(2))!))
  expect(counts).toHaveLength(8)
  for (const [table, count] of counts)
    expect([table, (await psql.query(`SELECT FROM ${table} WHERE group_id = 2`)).rowCount]).toEqual([
      table,
      count,
    ])
})
