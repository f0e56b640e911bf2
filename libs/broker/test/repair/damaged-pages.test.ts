import { readFileSync, writeFileSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { encodeRecordBatch, stampBatch, toOffset } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { MetadataState } from '@sluice/metadata'
import type { PartitionDelta } from '@sluice/partition'
import {
  CRASH_SAFETY_SETTINGS,
  isDamage,
  MetadataLostError,
  openPostgresStores,
  type Stores,
} from '@sluice/persistence'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import pg from 'pg'
import { pino } from 'pino'
import { RangeCalls } from '../../src/copying/range-calls.js'
import { allOf } from '../../src/metadata/metadata-snapshot.js'
import { DamageRepair } from '../../src/repair/damage-repair.js'
import type { Fetched } from '../../src/repair/other-replicas.js'

// Each test flips a bit in a file of a new copy of one database, before the server has cached its pages.

const GROUPS = [2, 3]
const END = 30
const PAGE_BYTES = 8192

const SNAPSHOT = new MetadataState().snapshot()
const METADATA = { appliedIndex: 1, appliedTerm: 1, snapshot: SNAPSHOT, changes: allOf(SNAPSHOT) }

let intact: TestDatabase
let template: string
let stores: Stores
let copy: string
let copyCount = 0

/** The partitions' rows alternate, so that they share pages. Every fifth batch is stored in the TOAST table. */
function deltaAt(groupId: number, offset: number): PartitionDelta {
  const value = Buffer.alloc(offset % 5 === 0 ? 6000 : 500, `${groupId}-${offset} `)
  const bytes = encodeRecordBatch({ records: [{ timestamp: 1, key: null, value, headers: [] }] })
  stampBatch(bytes, toOffset(offset), 1)
  const position = { baseOffset: offset, lastOffset: offset, term: 1, index: offset + 1 }
  return {
    groupId,
    topic: 'orders',
    number: groupId,
    previousIndex: offset,
    appliedIndex: offset + 1,
    appliedTerm: 1,
    nextOffset: offset + 1,
    logStart: 0,
    batches: [{ ...position, maxTimestamp: 1, sizeBytes: bytes.length, bytes }],
    cursors: [],
    sequences: {
      changed: [{ producerId: 1n, epoch: 0, lastSequence: offset, at: 1, batches: [] }],
      removed: [],
    },
  }
}

const urlOf = (name: string): string => Object.assign(new URL(intact.url), { pathname: name }).href

function open(name: string): Promise<Stores> {
  const options = { poolMax: 3, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  return openPostgresStores({ ...options, url: urlOf(name), compression: 'off', now: Date.now })
}

async function select<Row extends object>(database: string, query: string): Promise<Row[]> {
  const client = new pg.Client(urlOf(database))
  await client.connect()
  return (await client.query<Row>(query).finally(() => client.end())).rows
}

beforeAll(async () => {
  intact = await createTestDatabase()
  template = `${new URL(intact.url).pathname.slice(1)}_template`
  const written = await open(template)
  for (let offset = 0; offset < END; offset++)
    for (const { partitions } of [intact.stores, written])
      await partitions.flush(GROUPS.map((id) => deltaAt(id, offset)))
  await written.metadata.flush(METADATA)
  await written.scheduleIndexes.create(4, 'orders', 0)
  await written.close()
})

afterEach(async () => {
  await stores.close()
  await sql`DROP DATABASE ${sql.id(copy)} WITH (FORCE)`.execute(intact.db)
})

afterAll(async () => {
  await sql`DROP DATABASE ${sql.id(template)} WITH (FORCE)`.execute(intact.db)
  await intact.drop()
})

/** @param relation an SQL expression for its oid */
async function openDamaged(relation: string, page: number): Promise<void> {
  copy = `${template}_${++copyCount}`
  await sql`CREATE DATABASE ${sql.id(copy)} TEMPLATE ${sql.id(template)} STRATEGY FILE_COPY`.execute(
    intact.db,
  )
  const [file] = await select<{ path: string }>(
    copy,
    `SELECT current_setting('data_directory') || '/' || pg_relation_filepath(${relation}) AS path`,
  )
  const bytes = readFileSync(file!.path)
  bytes[(page + 1) * PAGE_BYTES - 100]! ^= 1
  writeFileSync(file!.path, bytes)
  stores = await open(copy)
}

function repairFrom(peer: { hasCopy: boolean }): DamageRepair {
  const ranges = new RangeCalls(intact.stores, () => undefined)
  return new DamageRepair({
    stores,
    others: {
      async batches(range): Promise<Fetched> {
        if (!peer.hasCopy) return { kind: 'absent', to: range.to, isLagging: false }
        return {
          kind: 'found',
          batches: (await ranges.read(range)).map((batch) => ({ ...batch, maxTimestamp: 1 })),
        }
      },
      canReplaceState: () => Promise.resolve(peer.hasCopy),
    },
    groupIds: () => GROUPS,
    rewriteMetadata: () => undefined,
    clock: systemClock,
    logger: pino({ level: 'silent' }),
  })
}

const whole = (groupId: number) => ({ groupId, from: 0, to: END })
const digests = ({ ranges }: Stores) =>
  Promise.all(GROUPS.map(async (id) => (await ranges.digest(whole(id)))?.digest))
const quarantined = () => select(copy, `SELECT FROM pg_tables WHERE tablename LIKE 'quarantined%'`)

const SLICE = `'record_batches_0'::regclass`
const TOAST = `(SELECT reltoastrelid FROM pg_class WHERE oid = ${SLICE})`

test.each([
  ['rows of several partitions', SLICE, 1],
  ['TOAST values', TOAST, 1],
  ['the TOAST index', `(SELECT indexrelid FROM pg_index WHERE indrelid = ${TOAST})`, 1],
  ['the ranges of slices', `'batch_ranges'::regclass`, 0],
])('a damaged page with %s is repaired after any statement has met it', async (_name, relation, page) => {
  await openDamaged(relation, page)
  const repair = repairFrom({ hasCopy: true })
  expect(await digests(stores).catch(isDamage)).toBe(true)
  await repair.run()
  await repair.run()
  expect(await digests(stores)).toEqual(await digests(intact.stores))
  expect(await quarantined()).toEqual([])
  expect(new Set(repair.findings.stats.map(({ state }) => state))).toEqual(new Set(['repaired']))
  await stores.partitions.flush(GROUPS.map((id) => deltaAt(id, END)))
  expect(await stores.batches.read(2, END, 1)).toHaveLength(1)
})

test('a damaged table is kept across restarts until an operator skips its lost messages', async () => {
  await openDamaged(SLICE, 1)
  const [lost] = await repairFrom({ hasCopy: false }).inspect(whole(2))
  expect(lost).toMatchObject({ state: 'lost' })
  expect(lost!.to - lost!.from).toBeLessThan(10)

  const restarted = repairFrom({ hasCopy: false })
  await restarted.run()
  expect(restarted.damageOf(2)).toEqual([lost])
  await restarted.inspect(whole(2), { skipsLost: true })
  await restarted.run()
  expect(await quarantined()).toHaveLength(1)
  await restarted.inspect(whole(3), { skipsLost: true })
  await restarted.run()
  expect(await quarantined()).toEqual([])
  expect(await select(copy, 'SELECT FROM messages WHERE partition_number = 2')).toHaveLength(
    END - (lost!.to - lost!.from),
  )
})

test.each(['partition_state', 'producer_sequences'])(
  'damaged rows of %s are discarded only once another replica has them, and the batches stay',
  async (table) => {
    await openDamaged(`'${table}'::regclass`, 0)
    const peer = { hasCopy: false }
    const repair = repairFrom(peer)
    expect(await stores.partitions.load(2).catch(isDamage)).toBe(true)
    await repair.run()
    expect(repair.isIrreplaceable(2)).toBe(true)
    expect(await stores.partitions.load(2).catch(isDamage)).toBe(true)

    peer.hasCopy = true
    await repair.inspect({ ...whole(2), to: 0 })
    expect(await stores.partitions.load(2)).toMatchObject({ isRestoring: true })
    const state = (await intact.stores.partitions.load(2))!
    await stores.snapshots.restore(
      { groupId: 2, topic: 'orders', number: 2, state, configuration: new Uint8Array(1) },
      { keepTo: END, batches: stores.copied.read(whole(2)) },
    )
    expect(await stores.partitions.load(2)).toMatchObject(state)
    expect(await select(copy, `SELECT FROM messages WHERE partition = 'orders.2'`)).toHaveLength(END)
  },
)

test('a damaged page of the metadata makes the broker rewrite all of it', async () => {
  await openDamaged(`'metadata_state'::regclass`, 0)
  await expect(stores.metadata.flush(METADATA)).rejects.toThrow(MetadataLostError)
  await stores.metadata.flush({ ...METADATA, whole: true })
  expect(await stores.metadata.load()).toMatchObject({ appliedIndex: 1 })
})

test.each(['batch_slices', 'batch_slices_pkey', 'schedule_indexes'])(
  'a damaged page of %s is repaired without other replicas',
  async (relation) => {
    await openDamaged(`'${relation}'::regclass`, relation.endsWith('pkey') ? 1 : 0)
    const repair = repairFrom({ hasCopy: false })
    await stores.scheduleIndexes.groupIds().catch(isDamage)
    await repair.run()
    expect(repair.findings.stats).toMatchObject([{ table: relation.replace('_pkey', ''), state: 'repaired' }])
    await stores.scheduleIndexes.create(4, 'orders', 0)
    await stores.partitions.flush([deltaAt(2, END)])
  },
)
