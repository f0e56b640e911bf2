import { execFileSync } from 'node:child_process'
import { readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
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
import { partitionLoader } from '../../src/repair/partition-loads.js'

// Each test damages a file of a new copy of one database, before the server has cached its pages.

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
let elapsedMs = 0
let spareBytes = Infinity
let logged: string[] = []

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
  const missingBytes = (bytes: number) => Promise.resolve(bytes - spareBytes)
  return openPostgresStores({
    ...options,
    missingBytes,
    url: urlOf(name),
    compression: 'off',
    clock: systemClock,
  })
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
  await written.removals.remove([9])
  await written.close()
  await select(
    template,
    `INSERT INTO audit_events (id, at, kind, subject, reason) VALUES (1, 1, 'topic-created', 'topic/orders', '');
    CREATE VIEW own_view AS TABLE audit_events; GRANT SELECT ON audit_events TO pg_monitor`,
  )
})

afterEach(async () => {
  spareBytes = Infinity
  logged = []
  await stores.close()
  await sql`DROP DATABASE ${sql.id(copy)} WITH (FORCE)`.execute(intact.db)
})

afterAll(async () => {
  await sql`DROP DATABASE ${sql.id(template)} WITH (FORCE)`.execute(intact.db)
  await intact.drop()
})

/** Damages a file, and returns the function that undoes the damage. */
type Fault = (path: string) => () => void

const missingFile: Fault = (path) => {
  renameSync(path, `${path}.away`)
  return () => renameSync(`${path}.away`, path)
}

/** A pipe can be opened, but every read at a position fails. */
const ioError: Fault = (path) => {
  const undo = missingFile(path)
  execFileSync('mkfifo', ['-m', '666', path])
  return undo
}

function flippedBit(page: number): Fault {
  return (path) => {
    const flip = (): void => {
      const bytes = readFileSync(path)
      bytes[(page + 1) * PAGE_BYTES - 100]! ^= 1
      writeFileSync(path, bytes)
    }
    flip()
    return flip
  }
}

async function openDamaged(relation: string, page: number): Promise<void> {
  await openWith(relation, flippedBit(page))
}

/** The server's processes keep a replaced file open. */
async function reconnect(): Promise<void> {
  await stores.close()
  stores = await open(copy)
}

/** @param relation an SQL expression for its oid */
async function openWith<Undo>(relation: string, fault: (path: string) => Undo): Promise<Undo> {
  copy = `${template}_${++copyCount}`
  await sql`CREATE DATABASE ${sql.id(copy)} TEMPLATE ${sql.id(template)} STRATEGY FILE_COPY`.execute(
    intact.db,
  )
  const [file] = await select<{ path: string }>(
    copy,
    `SELECT current_setting('data_directory') || '/' || pg_relation_filepath(${relation}) AS path`,
  )
  const undo = fault(file!.path)
  stores = await open(copy)
  return undo
}

async function runAfter(repair: DamageRepair, ms: number): Promise<void> {
  elapsedMs += ms
  for (let round = 0; round < 3; round++) await repair.run()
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
    rewriteMetadata: () => Promise.resolve(),
    clock: { ...systemClock, monotonic: () => elapsedMs },
    logger: pino({}, { write: (line) => void logged.push(line) }),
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

const FILES = {
  heap: SLICE,
  'TOAST table': TOAST,
  'TOAST index': `(SELECT indexrelid FROM pg_index WHERE indrelid = ${TOAST})`,
  index: `(SELECT min(indexrelid) FROM pg_index WHERE indrelid = ${SLICE} AND indisunique)`,
}
const LOSSES = {
  missing: (path: string) => rmSync(path),
  truncated: (path: string) => truncateSync(path, 100),
}

test.each(
  Object.entries(FILES).flatMap(([file, relation]) =>
    Object.entries(LOSSES).map(([loss, fault]) => ({ file, relation, loss, fault })),
  ),
)("a slice's $loss $file is repaired after a write", async ({ file, relation, fault }) => {
  await openWith(relation, fault)
  const repair = repairFrom({ hasCopy: !file.endsWith('index') })
  const write = () => stores.partitions.flush([deltaAt(2, END)])
  const hasFailed = await write().then(() => false, isDamage)
  for (const id of GROUPS) await repair.inspect(whole(id))
  await runAfter(repair, 0)
  if (hasFailed) await write()
  expect(await digests(stores)).toEqual(await digests(intact.stores))
  expect(await stores.batches.read(2, END, 1)).toHaveLength(1)
  expect(await quarantined()).toEqual([])
})

test('an unreadable free space map costs no message', async () => {
  await openWith(SLICE, (path) => ioError(`${path}_fsm`))
  const write = () => stores.partitions.flush([deltaAt(2, END)])
  expect(await write().catch(isDamage)).toBe(true)
  await runAfter(repairFrom({ hasCopy: false }), 0)
  await write()
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

test.each([
  ['a page', SLICE, flippedBit(1)],
  ['the file', SLICE, missingFile],
  ['the TOAST file', TOAST, missingFile],
])('lost messages return once %s can be read again', async (_name, relation, fault) => {
  const undo = await openWith(relation, fault)
  const repair = repairFrom({ hasCopy: false })
  expect((await repair.inspect(whole(2)))[0]).toMatchObject({ state: 'lost' })
  await runAfter(repair, 3_600_000)
  undo()
  await runAfter(repair, 300_000)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
  expect(GROUPS.flatMap((id) => repair.damageOf(id))).toEqual([])
  expect(await quarantined()).toEqual([])
})

test('skipping lost messages reads the quarantined table first', async () => {
  const undo = await openWith(SLICE, missingFile)
  const repair = repairFrom({ hasCopy: false })
  await repair.inspect(whole(2))
  undo()
  expect(await repair.inspect(whole(2), { skipsLost: true })).toEqual([])
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

test.each([
  ['its slice has lost its ranges', () => 'DELETE FROM batch_ranges'],
  ['version 0.6.0 has quarantined it', (table: string) => `COMMENT ON TABLE ${table} IS NULL`],
])('a quarantined table is kept and read again although %s', async (_name, change) => {
  const undo = await openWith(SLICE, missingFile)
  await repairFrom({ hasCopy: false }).inspect(whole(2))
  const [table] = await select<{ name: string }>(
    copy,
    `SELECT tablename AS name FROM pg_tables WHERE tablename LIKE 'quarantined%'`,
  )
  await select(copy, change(table!.name))
  undo()
  await runAfter(repairFrom({ hasCopy: false }), 0)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

test('messages with an I/O error are neither lost nor skipped for a minute, and return after it', async () => {
  const undo = await openWith(SLICE, ioError)
  const repair = repairFrom({ hasCopy: false })
  expect(await repair.inspect(whole(2), { skipsLost: true })).toMatchObject([{ state: 'repairing' }])
  await runAfter(repair, 60_000)
  expect(repair.damageOf(2)).toEqual([{ ...whole(2), state: 'lost' }])
  undo()
  await reconnect()
  await runAfter(repairFrom({ hasCopy: false }), 0)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

async function meetAuditDamage(): Promise<void> {
  const event = { id: 2, at: 1, kind: 'topic-created', subject: 'topic/other', reason: '' } as const
  const changes = { ...METADATA.changes, auditEvents: [event] }
  await expect(stores.metadata.flush({ ...METADATA, appliedIndex: 2, changes })).rejects.toThrow(
    MetadataLostError,
  )
}

test('audit events outlast an I/O error, with the grants and views on them', async () => {
  const undo = await openWith(`'audit_events'::regclass`, ioError)
  await meetAuditDamage()
  const repair = repairFrom({ hasCopy: false })
  for (const ms of [0, 3_600_000]) await runAfter(repair, ms)
  expect(await select(copy, 'TABLE audit_events')).toEqual([])
  undo()
  await reconnect()
  await runAfter(repairFrom({ hasCopy: false }), 0)
  expect(
    await select(
      copy,
      `SELECT subject FROM own_view WHERE has_table_privilege('pg_monitor', 'audit_events', 'SELECT')`,
    ),
  ).toEqual([{ subject: 'topic/orders' }])
  expect(await quarantined()).toEqual([])
})

test.each([
  ['returns', [9]],
  ['stays missing', []],
])('a table of tombstones is quarantined for up to a minute if its file %s', async (outcome, removed) => {
  const undo = await openWith(`'removed_groups'::regclass`, missingFile)
  const repair = repairFrom({ hasCopy: false })
  await runAfter(repair, 0)
  expect(await quarantined()).toHaveLength(1)
  if (outcome === 'returns') undo()
  await runAfter(repair, 60_000)
  expect([...(await stores.removals.removed())]).toEqual(removed)
  expect(await quarantined()).toEqual([])
})

test('an error that names no relation makes the broker search for the damage', async () => {
  await openDamaged(SLICE, 1)
  await select(
    copy,
    `CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE data_corrupted; END';
    CREATE TRIGGER fail BEFORE DELETE ON removed_groups EXECUTE FUNCTION fail()`,
  )
  expect(await stores.removals.forget([9]).catch(isDamage)).toBe(true)
  await runAfter(repairFrom({ hasCopy: true }), 0)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

test('state with an I/O error is not given up', async () => {
  const undo = await openWith(`'producer_sequences'::regclass`, ioError)
  await expect(stores.rewrites.dropUnreadable(2, GROUPS)).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
  undo()
  await reconnect()
  expect(await stores.partitions.load(3)).toEqual(await intact.stores.partitions.load(3))
})

test('a broker withholds its state while it asks whether it may discard it', async () => {
  await openWith(`'producer_sequences'::regclass`, missingFile)
  const withheld: boolean[] = []
  const repair = repairFrom({
    get hasCopy() {
      withheld.push(repair.mayDiscard(2))
      return true
    },
  })
  await stores.partitions.load(2).catch(isDamage)
  await repair.run()
  expect([...withheld, repair.mayDiscard(2)]).toEqual([true, true, false])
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

test.each(['producer_sequences', 'partition_state'])(
  "giving up one partition's rows of %s keeps the unreadable rows of another",
  async (table) => {
    const undo = await openWith(`'${table}'::regclass`, missingFile)
    const reread = () => stores.damage.reread({ groupIds: () => GROUPS }, { dropsInvalid: true })
    const state = { ...(await intact.stores.partitions.load(2))!, sequences: [] }
    await stores.rewrites.dropUnreadable(2, GROUPS)
    await stores.rewrites.accept({ groupId: 2, topic: 'orders', number: 2, state, outcomes: 'none' })
    await reread()
    expect(await stores.partitions.load(3).catch(isDamage)).toBe(true)
    undo()
    await reread()
    expect(await stores.partitions.load(3)).toEqual(await intact.stores.partitions.load(3))
    expect(await stores.partitions.load(2)).toEqual(state)
    expect(await quarantined()).toEqual([])
    await stores.partitions.flush([deltaAt(3, END)])
    await stores.partitions.check(3)
  },
)

test('state returns from quarantine after a restart has interrupted its rewrite from memory', async () => {
  const undo = await openWith(`'producer_sequences'::regclass`, flippedBit(0))
  const local = { has: () => true, rewrite: () => Promise.resolve(false) }
  await stores.partitions.load(2).catch(isDamage)
  await stores.damage.salvage({ groupIds: () => GROUPS, isReplaceable: () => Promise.resolve(false), local })
  expect(await quarantined()).toHaveLength(1)

  await reconnect()
  const restarted = repairFrom({ hasCopy: false })
  await stores.partitions.load(2).catch(isDamage)
  await runAfter(restarted, 0)
  expect(restarted.isIrreplaceable(2)).toBe(true)
  undo()
  await runAfter(restarted, 300_000)
  expect(restarted.irreplaceable).toEqual([])
  expect(await stores.partitions.loadCopies(GROUPS)).toEqual(
    await intact.stores.partitions.loadCopies(GROUPS),
  )
  expect(await quarantined()).toEqual([])
})

const files = () => select(copy, 'SELECT relfilenode FROM pg_class ORDER BY 1')
const loggedWith = (text: string) => logged.filter((line) => line.includes(text))
const unrepaired = (reason: string) => ({ state: 'repairing', reason: expect.stringContaining(reason) })

test.each([
  ['a slice', SLICE, 1],
  ['an index', FILES['TOAST index'], 1],
  ['a state table', `'producer_sequences'::regclass`, 0],
  ['the proofs', `'row_proofs'::regclass`, 0],
])('the salvage of %s waits for disk space, and says so once', async (_name, relation, page) => {
  await openDamaged(relation, page)
  spareBytes = PAGE_BYTES
  const repair = repairFrom({ hasCopy: true })
  const before = await files()
  expect(
    await stores.partitions
      .load(2)
      .then(() => digests(stores))
      .catch(isDamage),
  ).toBe(true)
  for (let round = 0; round < 6; round++) await runAfter(repair, 3000)
  expect(await files()).toEqual(before)
  expect(repair.findings.stats).toMatchObject([unrepaired('free another 1 MiB')])
  expect(loggedWith('waiting for disk space')).toHaveLength(1)
  spareBytes = Infinity
  await runAfter(repair, 3000)
  expect(new Set(repair.findings.stats.map(({ state }) => state))).toEqual(new Set(['repaired']))
})

test('an inspection says that the salvage lacks disk space', async () => {
  await openDamaged(SLICE, 1)
  spareBytes = PAGE_BYTES
  await expect(repairFrom({ hasCopy: true }).inspect(whole(2))).rejects.toThrow('free another 1 MiB')
})

test('messages return from quarantine only when they fit on the disk', async () => {
  const undo = await openWith(SLICE, missingFile)
  const repair = repairFrom({ hasCopy: false })
  await repair.inspect(whole(2))
  undo()
  spareBytes = PAGE_BYTES
  await runAfter(repair, 300_000)
  expect(await select(copy, 'SELECT FROM record_batches')).toEqual([])
  spareBytes = Infinity
  await runAfter(repair, 300_000)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})

/** Runs a PL/pgSQL statement for each row that is inserted into a table, until the result is called. */
async function onInsert(table: string, statement: string): Promise<() => Promise<unknown>> {
  await select(
    copy,
    `CREATE FUNCTION fault() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${statement}; RETURN NEW; END $$;
    CREATE TRIGGER fault BEFORE INSERT ON ${table} FOR EACH ROW EXECUTE FUNCTION fault()`,
  )
  return () => select(copy, 'DROP FUNCTION fault CASCADE')
}

async function openWithLostSequence(): Promise<DamageRepair> {
  await openWith(SLICE, () => undefined)
  await select(copy, 'DELETE FROM producer_sequences WHERE group_id = 2')
  await stores.partitions.load(2).catch(isDamage)
  return repairFrom({ hasCopy: true })
}

test('a salvage that would lose the rows of an intact partition is rolled back', async () => {
  const repair = await openWithLostSequence()
  await onInsert('producer_sequences', 'RETURN NULL')
  await runAfter(repair, 0)
  expect(await stores.partitions.load(3)).toEqual(await intact.stores.partitions.load(3))
  expect(repair.findings.stats).toMatchObject([unrepaired('scope 3')])
})

test('a salvage that has filled the disk stops at once', async () => {
  const repair = await openWithLostSequence()
  await onInsert('producer_sequences', 'RAISE disk_full')
  for (const ms of [0, 3000]) await runAfter(repair, ms)
  expect(repair.findings.stats).toMatchObject([unrepaired('has stopped')])
})

test('a salvage after which a load still fails stops, and keeps only that partition closed', async () => {
  await openWith(SLICE, () => undefined)
  // Only a load computes a wrong hash, so a salvage finds nothing to repair.
  const shiftHash = (by: number) =>
    select(
      copy,
      `CREATE OR REPLACE FUNCTION row_hash(r producer_sequences) RETURNS bigint LANGUAGE sql AS $$
      SELECT right_hash(r) + ${by} * (r.group_id = 2 AND current_setting('transaction_isolation') = 'repeatable read')::integer $$`,
    )
  await select(copy, 'ALTER FUNCTION row_hash(producer_sequences) RENAME TO right_hash')
  await shiftHash(1)
  const repair = repairFrom({ hasCopy: false })
  const closed = new Map<number, Promise<void>>()
  const states = { unloadable: new Set<number>(), isOutdated: () => false }
  const load = partitionLoader(
    (ids) => stores.partitions.loadAll(ids),
    repair,
    states,
    (id, until) => void closed.set(id, until),
  )
  await load(2).catch(isDamage)
  for (let round = 0; round < 6; round++) await runAfter(repair, 3000)
  const before = await files()
  await runAfter(repair, 30_000)
  expect(await files()).toEqual(before)
  expect(repair.findings.stats).toMatchObject([unrepaired('has stopped')])
  expect(loggedWith('repaired damage')).toEqual([])
  expect(loggedWith('has stopped')).toHaveLength(1)
  expect(await Promise.allSettled(GROUPS.map(load))).toMatchObject([
    { status: 'rejected' },
    { status: 'fulfilled' },
  ])
  expect([...closed.keys()]).toEqual([2])

  await shiftHash(0)
  await runAfter(repair, 30_000)
  await closed.get(2)
  expect(await load(2)).toEqual(await intact.stores.partitions.load(2))
  expect(repair.findings.stats).toMatchObject([{ state: 'repaired' }])
})

test('the repair of a batch stops if its copy cannot be read either', async () => {
  await openWith(SLICE, () => undefined)
  await select(copy, 'DELETE FROM record_batches WHERE group_id = 2 AND base_offset = 7')
  const undo = await onInsert('record_batches', 'NEW.bytes = set_byte(NEW.bytes, 100, 0)')
  const repair = repairFrom({ hasCopy: true })
  repair.suspect(2, 7)
  for (let round = 0; round < 6; round++) await runAfter(repair, 3000)
  expect(repair.findings.stats).toMatchObject([unrepaired('has stopped')])
  await undo()
  await runAfter(repair, 60_000)
  expect(await digests(stores)).toEqual(await digests(intact.stores))
})
