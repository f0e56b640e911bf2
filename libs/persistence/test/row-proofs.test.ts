import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import type { PartitionDelta } from '@sluice/partition'
import { sql } from 'kysely'
import { CRASH_SAFETY_SETTINGS } from '../src/connection/crash-safety.js'
import { damagedRelationOf, isDamage, isShortRead } from '../src/connection/damage-error.js'
import { PROVEN_STATE_TABLES } from '../src/partition-state/state-tables.js'
import { openPostgresStores } from '../src/postgres-stores.js'
import { PROVEN, UNPROVEN } from '../src/proofs/proven-tables.js'
import type { Stores } from '../src/stores.js'
import { createTestDatabase, onServer, type TestDatabase, urlOf } from '../src/testing/test-database.js'

let database: TestDatabase
let stores: Stores | undefined
const names: string[] = []
const ALONE = { groupIds: () => [2, 3], isReplaceable: () => Promise.resolve(false) }

beforeAll(async () => {
  database = await createTestDatabase()
  const first = await open(newName())
  await first.partitions.flush([delta(2, 1, { leases: [leaseAt(0)] })])
  await first.close()
})

afterEach(async () => {
  await stores?.close()
  stores = undefined
})

afterAll(async () => {
  for (const name of names) await sql`DROP DATABASE ${sql.id(name)} WITH (FORCE)`.execute(database.db)
  await database.drop()
})

function newName(): string {
  names.push(`${new URL(database.url).pathname.slice(1)}_${names.length}`)
  return names.at(-1)!
}

function open(name: string): Promise<Stores> {
  const options = { poolMax: 3, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  return openPostgresStores({
    ...options,
    url: urlOf(database.url, name),
    compression: 'off',
    clock: systemClock,
  })
}

function leaseAt(from: number) {
  return {
    state: 'ready',
    from,
    to: from + 1,
    requestId: 'a'.repeat(32),
    until: 0,
    deliveries: 1,
    deliveredAt: [],
  } as const
}

function delta(groupId: number, index: number, leases: object): PartitionDelta {
  const position = {
    previousIndex: index - 1,
    appliedIndex: index,
    appliedTerm: 1,
    nextOffset: 9,
    logStart: 0,
  }
  return {
    groupId,
    topic: 'orders',
    number: groupId,
    ...position,
    batches: [],
    cursors: [{ consumerId: 1, cursor: 9, grants: [], ...leases }],
  }
}

/** Changes a file in a new copy of the first database, before the server has cached its pages. */
async function openWith(
  relation: string,
  change: (bytes: Buffer) => Buffer | undefined,
  statement = '',
): Promise<Stores> {
  const name = newName()
  await sql`CREATE DATABASE ${sql.id(name)} TEMPLATE ${sql.id(names[0]!)} STRATEGY FILE_COPY`.execute(
    database.db,
  )
  await onServer(urlOf(database.url, name), async (client) => {
    const { rows } = await client.query<{ path: string }>(
      `SELECT current_setting('data_directory') || '/' || pg_relation_filepath('${relation}') AS path`,
    )
    const { path } = rows[0]!
    const bytes = change(readFileSync(path))
    if (bytes === undefined) rmSync(path)
    else writeFileSync(path, bytes)
    await client.query(`ALTER DATABASE ${name} SET enable_seqscan = off; ${statement}`)
  })
  stores = await open(name)
  return stores
}

/** Returns an index as it was before its first row. */
async function emptyIndex(index: string): Promise<Buffer> {
  const { rows } = await sql<{
    bytes: Buffer
  }>`SELECT pg_read_binary_file(pg_relation_filepath(${index})) AS bytes`.execute(database.db)
  return rows[0]!.bytes
}

test('every table has row proofs, or a recorded reason why it needs none', async () => {
  const { rows } = await sql<{ name: string; isProven: boolean }>`
    SELECT relname::text AS name, EXISTS (SELECT FROM pg_trigger WHERE tgrelid = pg_class.oid AND tgname = 'prove_insert') AS "isProven"
    FROM pg_class WHERE relnamespace = current_schema::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition`.execute(
    database.db,
  )
  expect(new Set(rows.filter(({ isProven }) => isProven).map(({ name }) => name))).toEqual(
    new Set(Object.keys(PROVEN)),
  )
  expect(rows.filter(({ name, isProven }) => !isProven && !(name in UNPROVEN))).toEqual([])
})

test.each([
  ["an operator's deletion is damage, even if the server has a broker's timeout", '', true],
  [
    'a deletion by 0.7.0 with another application name is none',
    "SET idle_in_transaction_session_timeout = '2min';",
    false,
  ],
])('%s', async (_name, setUp, isDamaged) => {
  const timeout = `ALTER DATABASE ${names[0]!.replace(/0$/, String(names.length))} SET idle_in_transaction_session_timeout = '2min'`
  const { partitions } = await openWith('consumer_leases', (bytes) => bytes, timeout)
  await onServer(urlOf(database.url, names.at(-1)!), (client) =>
    client.query(`${setUp} DELETE FROM consumer_leases`),
  )
  expect(await partitions.check(2).then(() => false, isDamage)).toBe(isDamaged)
})

test('the triggers of every table recognise a broker in the same way, also after a salvage has recreated them', async () => {
  await sql`SELECT prove_whole_table('removed_groups')`.execute(database.db)
  const { rows } = await sql<{ condition: string }>`
    SELECT DISTINCT substring(pg_get_triggerdef(oid) FROM 'WHEN (.*) EXECUTE') AS condition
    FROM pg_trigger WHERE starts_with(tgname, 'prove_')`.execute(database.db)
  expect(rows).toEqual([{ condition: expect.stringContaining('has_own_timeout') }])
})

test("every column of a partition's state is part of its row's hash", async () => {
  const { rows } = await sql`
    SELECT relname, attname FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
    WHERE relname = ANY(${PROVEN_STATE_TABLES}) AND attnum > 0 AND NOT attisdropped AND attname <> 'seal'
      AND NOT EXISTS (SELECT FROM pg_proc WHERE proargtypes[0] = reltype AND prosrc ~ ('r[.]' || attname || '[[:>:]]'))`.execute(
    database.db,
  )
  expect(rows).toEqual([])
})

test.each(['consumer_leases', 'partition_state'])(
  'after a zeroed page of %s, the state is discarded only if another replica has it',
  async (table) => {
    const { partitions, damage } = await openWith(table, (bytes) => bytes.fill(0))
    expect(await partitions.load(2).catch(isDamage)).toBe(true)
    expect(await damage.salvage(ALONE)).toMatchObject([{ irreplaceable: [2] }])
    expect(await partitions.load(2).catch(isDamage)).toBe(true)
    expect(await damage.salvage({ ...ALONE, isReplaceable: () => Promise.resolve(true) })).toMatchObject([
      { discarded: [2] },
    ])
  },
)

/** An outdated page can bring back a row's old version, while the current one is on another page. */
const SECOND_VERSION = `
  UPDATE pg_index SET indisunique = false WHERE indexrelid = 'partition_state_pkey'::regclass;
  CREATE TEMPORARY TABLE version AS TABLE partition_state;
  UPDATE version SET applied_index = applied_index + 1;
  INSERT INTO partition_state TABLE version;
  UPDATE pg_index SET indisunique = true WHERE indexrelid = 'partition_state_pkey'::regclass`

test('two versions of a row of partition_state stay damaged, although one of them matches its seal', async () => {
  const { partitions, damage } = await openWith('partition_state', (bytes) => bytes, SECOND_VERSION)
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
  expect(await damage.salvage(ALONE)).toEqual([
    { table: 'partition_state', discarded: [], irreplaceable: [2] },
  ])
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
})

test('a state with two versions of its row is discarded if another replica has it', async () => {
  const { partitions, damage } = await openWith('partition_state', (bytes) => bytes, SECOND_VERSION)
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
  expect(await damage.salvage({ ...ALONE, isReplaceable: () => Promise.resolve(true) })).toEqual([
    { table: 'partition_state', discarded: [2] },
  ])
  expect(await partitions.load(2)).toMatchObject({ isRestoring: true })
})

test("a write does not reach another partition's row that has reused a zeroed page", async () => {
  const { partitions, damage } = await openWith('consumer_leases', (bytes) => bytes.fill(0))
  await partitions.flush([delta(3, 1, { leases: [leaseAt(5)] })])
  for (const change of [{ leases: [leaseAt(0)] }, { removedLeases: [0] }])
    await partitions.flush([delta(2, 2, change)]).catch(isDamage)
  expect((await partitions.load(3))!.cursors[0]!.leases).toEqual([leaseAt(5)])
  await damage.salvage(ALONE)
  await partitions.flush([delta(2, 2, { removedLeases: [0] })])
  expect(await partitions.load(2).catch(damagedRelationOf)).toBe('consumer_leases')
})

test.each(['consumer_leases_pkey', 'partition_state_pkey', 'row_proofs_pkey'])(
  'an outdated %s is rebuilt without another replica',
  async (index) => {
    const empty = await emptyIndex(index)
    const { partitions, damage } = await openWith(index, () => empty)
    expect(await partitions.load(2).catch(isDamage)).toBe(true)
    await damage.salvage(ALONE)
    expect((await partitions.load(2))!.cursors[0]!.leases).toEqual([leaseAt(0)])
  },
)

test('the missing file of a table without rows stops no partition', async () => {
  const { partitions, damage } = await openWith('aborted_ranges', () => undefined)
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
  expect(await damage.salvage(ALONE)).toEqual([{ table: 'aborted_ranges', discarded: [] }])
  expect(await partitions.load(2)).toMatchObject({ appliedIndex: 1 })
})

test('no flush extends a truncated file, and the other partitions continue once it is replaced', async () => {
  const { partitions, damage } = await openWith('consumer_leases', () => Buffer.alloc(0))
  const flush = () => partitions.flush([delta(3, 1, { leases: [leaseAt(5)] })])
  expect(await partitions.load(2).catch(isShortRead)).toBe(true)
  expect(await flush().catch(isShortRead)).toBe(true)
  expect(await damage.salvage(ALONE)).toMatchObject([{ irreplaceable: [2] }])
  await flush()
  expect((await partitions.load(3))!.cursors[0]!.leases).toEqual([leaseAt(5)])
  expect(await partitions.load(2).catch(damagedRelationOf)).toBe('consumer_leases')
})

test.each([
  ['batch_slices', 'UPDATE batch_slices SET compacted_bytes = 7'],
  ['dropped_replicas', 'INSERT INTO dropped_replicas VALUES (4, 1)'],
  ['leftover_batches', 'INSERT INTO leftover_batches VALUES (4, 0)'],
  ['removed_groups', 'INSERT INTO removed_groups VALUES (4)'],
  ['replaced_ranges', 'INSERT INTO replaced_ranges VALUES (0, 0, 1, 0, 4)'],
])('an outdated row of %s is reported until the table is salvaged', async (table, statement) => {
  const { damage } = await openWith(table, (bytes) => bytes, statement)
  expect(await damage.inspect()).toEqual([expect.stringContaining(table)])
  expect(await damage.salvage(ALONE)).toEqual([{ table }])
  expect(await damage.inspect()).toEqual([])
})

test('an unreadable page does not prevent sealing, and is found by the next load', async () => {
  const { partitions } = await openWith(
    'consumer_leases',
    (bytes) => bytes.fill(7),
    `SELECT prove_rows('consumer_leases', 'r.lease')`,
  )
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
})

test.each([0, 7])('a page of proofs that is filled with %i stops no intact partition', async (byte) => {
  const { partitions, damage } = await openWith('row_proofs', (bytes) => bytes.fill(byte))
  expect(await partitions.load(2).catch(isDamage)).toBe(true)
  await damage.salvage(ALONE)
  await partitions.load(2).catch(() => damage.salvage(ALONE))
  expect((await partitions.load(2))!.cursors[0]!.leases).toEqual([leaseAt(0)])
})

test.each([
  ['deletion', { removedLeases: [0] }, []],
  ['deletion of all leases', { removedLeases: 'all' }, []],
  ['update', { leases: [{ ...leaseAt(0), deliveries: 2 }] }, [{ deliveries: 2 }]],
])('a flush whose %s misses its row fails until the index is rebuilt', async (_name, change, leases) => {
  const empty = await emptyIndex('consumer_leases_pkey')
  const { partitions, damage } = await openWith('consumer_leases_pkey', () => empty)
  const flush = () =>
    partitions.flush([{ ...delta(2, 2, change), rowCounts: { consumer_leases: leases.length } }])
  expect(await flush().catch(damagedRelationOf)).toBe('consumer_leases_pkey')
  await damage.salvage(ALONE)
  await flush()
  expect((await partitions.load(2))!.cursors[0]!.leases ?? []).toMatchObject(leases)
})

test('a surplus row with an intact index is no damage', async () => {
  const { partitions, damage } = await openWith('consumer_leases', (bytes) => bytes)
  await partitions.flush([{ ...delta(2, 2, {}), rowCounts: { consumer_leases: 0 } }])
  expect(damage.isReported()).toBe(false)
})

test.each([0, 7])(
  'a state row whose page is filled with %i is repaired from memory, and flushes continue',
  async (byte) => {
    const { partitions, damage, rewrites } = await openWith('partition_state', (bytes) => bytes.fill(byte))
    const next = delta(2, 2, { leases: [leaseAt(0)] })
    const state = {
      appliedIndex: 2,
      appliedTerm: 1,
      nextOffset: 9,
      logStart: 0,
      cursors: next.cursors!,
      sequences: [],
    }
    expect(await partitions.flush([next]).catch(isDamage)).toBe(true)
    const rewrite = async (): Promise<boolean> => {
      await rewrites.reposition(2, { appliedIndex: 1, nextOffset: 9 })
      await partitions.flush([next])
      return rewrites.repair(2, state, { topic: 'orders', number: 2 })
    }
    expect(await damage.salvage({ ...ALONE, local: { has: () => true, rewrite } })).not.toContainEqual(
      expect.objectContaining({ failure: expect.anything() }),
    )
    await partitions.check(2)
    expect(await partitions.load(2)).toMatchObject(state)
  },
)

test("a partition's check names each table that differs from its proof, also with a cached plan", async () => {
  const name = newName()
  const { partitions } = (stores = await open(name))
  await partitions.flush([delta(2, 1, { leases: [leaseAt(0)] }), delta(3, 1, { leases: [leaseAt(0)] })])
  const run = (statement: string): Promise<unknown> =>
    onServer(urlOf(database.url, name), (client) => client.query(statement))
  for (const table of PROVEN_STATE_TABLES) {
    await run(`INSERT INTO row_proofs VALUES (2, 5, 1, 0, 0, '${table}')`)
    expect(await partitions.check(2).catch(damagedRelationOf)).toBe(table)
    await run('DELETE FROM row_proofs WHERE bucket = 5')
  }
  await run('UPDATE consumer_leases SET first_offset = 4 WHERE group_id = 2')
  expect(await partitions.check(2).catch(damagedRelationOf)).toBe('consumer_leases')
  await partitions.check(3)
})
