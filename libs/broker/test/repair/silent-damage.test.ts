import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { encodeRecordBatch, encodeSparseBatch, stampBatch, toOffset } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '@sluice/metadata'
import type { PartitionDelta, ResidentBatch } from '@sluice/partition'
import {
  CRASH_SAFETY_SETTINGS,
  isDamage,
  openPostgresStores,
  retentionStart,
  type Stores,
} from '@sluice/persistence'
import { createTestDatabase, type TestDatabase } from '@sluice/persistence/testing'
import pg from 'pg'
import { pino } from 'pino'
import { allOf } from '../../src/metadata/metadata-snapshot.js'
import { DamageRepair } from '../../src/repair/damage-repair.js'
import { loadWithKeys } from '../../src/repair/key-gaps.js'
import type { Fetched, OtherReplicas } from '../../src/repair/other-replicas.js'
import { repairingReads } from '../../src/repair/repairing-reads.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'
import { INFO } from '../single-replica.js'

// PostgreSQL reports no error for most of this damage. A restart continues on a copy of the database, whose pages are not cached.

const TIME = 1_700_000_000_000
const SLICE = 'record_batches_0'
const FOREVER = new AbortController().signal

let first: TestDatabase
let names: string[]
let stores: Stores
let repair: DamageRepair
let hasPeer: boolean
let hasAllAuditEvents: boolean
let metadataRewrite: Promise<void>
let ends: Map<number, Pick<PartitionDelta, 'appliedIndex' | 'nextOffset'>>

const urlOf = (name: string): string => Object.assign(new URL(first.url), { pathname: name }).href

async function query<Row extends object>(text: string, database = names.at(-1)!): Promise<Row[]> {
  const client = new pg.Client(urlOf(database))
  await client.connect()
  return (await client.query<Row>(text).finally(() => client.end())).rows
}

const others = {
  batches: ({ groupId, from, to }: { groupId: number; from: number; to: number }): Promise<Fetched> =>
    Promise.resolve(
      hasPeer
        ? { kind: 'found', batches: batches(groupId, from, to) }
        : { kind: 'absent', to, isLagging: false },
    ),
  canReplaceState: () => Promise.resolve(hasPeer),
} as unknown as OtherReplicas

async function open(): Promise<void> {
  const options = { poolMax: 3, applicationName: 'test', mayBeOff: CRASH_SAFETY_SETTINGS }
  stores = await openPostgresStores({
    ...options,
    url: urlOf(names.at(-1)!),
    compression: 'off',
    clock: systemClock,
  })
  repair = new DamageRepair({
    stores,
    others,
    groupIds: () => ends.keys(),
    rewriteMetadata: () => metadataRewrite,
    hasAllAuditEvents: () => hasAllAuditEvents,
    clock: systemClock,
    logger: pino({ level: 'silent' }),
  })
}

beforeEach(async () => {
  first = await createTestDatabase()
  await first.db.destroy()
  names = [new URL(first.url).pathname.slice(1)]
  hasPeer = false
  hasAllAuditEvents = true
  metadataRewrite = Promise.resolve()
  ends = new Map()
  await open()
})

afterEach(async () => {
  await stores.close()
  for (const name of names.slice(1)) await query(`DROP DATABASE ${name} WITH (FORCE)`, 'postgres')
  await first.drop()
})

async function pathOf(relation: string): Promise<string> {
  const [file] = await query<{ path: string }>(
    `SELECT current_setting('data_directory') || '/' || pg_relation_filepath(oid) AS path FROM pg_class WHERE relname LIKE '${relation}'`,
  )
  return file!.path
}

type Harm = (path: string) => void

const zeroed: Harm = (path) => writeFileSync(path, readFileSync(path).fill(0, 0, 8192))
const flipped: Harm = (path) =>
  writeFileSync(
    path,
    readFileSync(path).map((byte, at) => (at === 8000 ? byte ^ 1 : byte)),
  )
const truncated: Harm = (path) => writeFileSync(path, '')
const missing: Harm = (path) => rmSync(path)
const HARMS = [zeroed, flipped, truncated, missing]

async function restart(relations: string, harm: Harm): Promise<void> {
  await stores.close()
  const name = `${names[0]}_${names.length}`
  await query(`CREATE DATABASE ${name} TEMPLATE ${names.at(-1)} STRATEGY FILE_COPY`, 'postgres')
  names.push(name)
  for (const relation of relations.split(' and ')) harm(await pathOf(relation))
  await open()
}

/** Returns a function that puts the relation's present pages back. */
async function remember(relation: string, bytesMax = Infinity): Promise<() => Promise<void>> {
  await query('CHECKPOINT')
  const older = readFileSync(await pathOf(relation)).subarray(0, bytesMax)
  return () => restart(relation, (path) => writeFileSync(path, older, { flag: 'r+' }))
}

function batches(groupId: number, from: number, to: number): ResidentBatch[] {
  return Array.from({ length: to - from }, (_, i) => {
    const offset = from + i
    const maxTimestamp = TIME + offset
    const value = Buffer.alloc(500, `${groupId}-${offset} `)
    const bytes = encodeRecordBatch({ records: [{ timestamp: maxTimestamp, key: null, value, headers: [] }] })
    stampBatch(bytes, toOffset(offset), 1)
    return {
      baseOffset: offset,
      lastOffset: offset,
      term: 1,
      index: 1,
      maxTimestamp,
      sizeBytes: bytes.length,
      bytes,
    }
  })
}

async function write(groupId: number, count: number, more: Partial<PartitionDelta> = {}): Promise<void> {
  const { appliedIndex: previousIndex, nextOffset: from } = ends.get(groupId) ?? {
    appliedIndex: 0,
    nextOffset: 0,
  }
  const end = { appliedIndex: previousIndex + 1, nextOffset: from + count }
  ends.set(groupId, end)
  const partition = { groupId, topic: 'orders', number: groupId, appliedTerm: 1, logStart: 0 }
  await stores.partitions.flush([
    { ...partition, ...end, previousIndex, batches: batches(groupId, from, from + count), ...more },
  ])
}

/** Removes the messages of partition 2 before an offset, as compaction does, and returns the empty batch. */
async function compact(to: number): Promise<Buffer> {
  const bytes = encodeSparseBatch({ records: [], offsetCount: to, maxTimestamp: TIME })
  stampBatch(bytes, toOffset(0), 1)
  const index = ends.get(2)!.appliedIndex + 1
  await write(2, 0, { compacted: [{ ...batches(2, 0, 1)[0]!, lastOffset: to - 1, index, bytes }] })
  return Buffer.from(bytes)
}

async function expectIntact(groupId: number): Promise<void> {
  for (const { baseOffset, bytes } of batches(groupId, 0, ends.get(groupId)!.nextOffset))
    expect(Buffer.concat(await stores.batches.read(groupId, baseOffset, 0)).equals(bytes)).toBe(true)
}

async function repairedTables(): Promise<unknown[]> {
  await repair.run()
  return repair.findings.stats.flatMap(({ table, state }) => (state === 'repaired' ? (table ?? []) : []))
}

/** Each round also opens a new slice. */
const tidy = (isGone = false) => stores.postgres!.openSlices({ sliceBytes: 1, isGone: () => isGone }).tidy()
const inspect = (groupId: number) => repair.inspect({ groupId, from: 0, to: ends.get(groupId)!.nextOffset })
const reads = () =>
  repairingReads({
    stores,
    repair,
    others,
    replicas: new Map([
      [2, { info: INFO, logStart: 0, flushedOffset: ends.get(2)?.nextOffset } as unknown as PartitionReplica],
    ]),
  })

describe('record batches', () => {
  test.each([
    ['the cleanup of slices', () => tidy()],
    ['a repair', () => inspect(2)],
  ])('whose ranges are lost are found again by %s', async (_, run) => {
    await write(2, 10)
    await tidy()
    await write(2, 10)
    await restart('batch_ranges', zeroed)
    await run()
    await write(2, 1)
    await expectIntact(2)
    expect(await repairedTables()).toContain('batch_ranges')
  })

  test('whose range names a dropped slice are found again', async () => {
    await write(2, 2)
    await write(3, 40)
    await write(3, 0, { logStart: 40 })
    const revert = await remember('batch_ranges')
    expect(await tidy()).toEqual({ dropped: 1 })
    await revert()
    expect(await inspect(2)).toEqual([])
    await expectIntact(2)
  })

  test('whose partition state is lost are kept until the metadata records their deletion', async () => {
    await write(2, 10)
    await restart('partition_state', zeroed)
    await tidy()
    expect(await query('SELECT FROM record_batches')).toHaveLength(10)
    await tidy(true)
    expect(await query('SELECT FROM record_batches')).toEqual([])
  })

  test('that an older index page hides do not count as lost', async () => {
    await write(2, 5)
    const revert = await remember(`${SLICE}_group_id_base_offset_slice_idx`)
    await write(2, 5)
    await revert()
    expect(await inspect(2)).toEqual([])
    await expectIntact(2)
    expect(await repairedTables()).toEqual([SLICE])
  })

  test("that reuse a lost page are neither read nor deleted as another partition's", async () => {
    await write(2, 5)
    await restart(SLICE, truncated)
    await write(3, 5)
    expect(await stores.batches.read(2, 0, 0)).toEqual([])
    expect(await stores.snapshots.read({ groupId: 2, fromOffset: 0, nextOffset: 5 })).toEqual([])
    hasPeer = true
    await inspect(2)
    await expectIntact(2)
    await expectIntact(3)
  })

  test('that were compacted do not return with an older page', async () => {
    await write(2, 30)
    const revert = await remember(SLICE, 8192)
    const compacted = await compact(25)
    await revert()
    expect(await stores.batches.read(2, 0, 100_000)).toHaveProperty('0', compacted)
    expect(await stores.batches.read(2, 3, 0)).not.toContainEqual(Buffer.from(batches(2, 3, 4)[0]!.bytes))
    expect(await repair.inspect({ groupId: 2, from: 3, to: 4 })).toEqual([])
    expect(await stores.batches.read(2, 3, 0)).toEqual([compacted])
    expect(await query('SELECT FROM messages')).toHaveLength(5)
  })

  test('that were compacted count as lost if an older page also lacks their replacement', async () => {
    await write(2, 5)
    const revert = await remember(SLICE)
    await compact(3)
    await revert()
    await expect(reads().batches.read(2, 1, 0)).rejects.toMatchObject({ code: 'STORAGE_FAILED' })
    expect(await stores.snapshots.read({ groupId: 2, fromOffset: 0, nextOffset: 3 })).toEqual([])
    expect(await stores.batches.readArrivals(2, { from: 0, to: 3, count: 3 })).toEqual([])
    expect(await inspect(2)).toEqual([{ groupId: 2, from: 0, to: 3, state: 'lost' }])
    await expect(reads().batches.read(2, 0, 0)).rejects.toMatchObject({ code: 'MESSAGES_DAMAGED' })
    expect(await query('SELECT FROM record_batches')).toHaveLength(5)
    await repair.inspect({ groupId: 2, from: 0, to: 5 }, { skipsLost: true })
    expect(await inspect(2)).toEqual([])
    expect(await query('SELECT FROM messages')).toHaveLength(2)
  })

  test('are not hidden by an altered, outdated or unreadable record of a compaction', async () => {
    await write(2, 5)
    await compact(3)
    const revert = await remember('replaced_ranges')
    await query('UPDATE replaced_ranges SET last_offset = 7')
    expect(await inspect(2)).toEqual([])
    await stores.partitions.drop(2, 1)
    expect(await query('TABLE replaced_ranges')).toEqual([])
    ends.clear()
    await write(2, 5)
    await revert()
    await expectIntact(2)
    await restart('replaced_ranges', missing)
    expect(await inspect(2)).toEqual([])
    await expectIntact(2)
  })

  test('do not expire early by an altered arrival time', async () => {
    await write(2, 5)
    await query(
      'UPDATE record_batches SET max_timestamp = max_timestamp # (1::bigint << 40) WHERE base_offset = 2',
    )
    expect(await retentionStart(stores.batches, 2, { oldestTimestamp: TIME + 2 })).toBe(2)
    expect(await retentionStart(stores.batches, 2, { oldestTimestamp: TIME + 3 })).toBe(3)
  })

  test('that are compacted while their range is lost stay compacted', async () => {
    await write(2, 10)
    await restart('batch_ranges', zeroed)
    await compact(8)
    expect(await inspect(2)).toEqual([])
    expect(await query('SELECT FROM messages')).toHaveLength(2)
  })

  test('that are missing are repaired before their idempotency keys are loaded', async () => {
    await write(2, 20)
    await restart(SLICE, zeroed)
    hasPeer = true
    await loadWithKeys((ids) => stores.partitions.loadAll(ids), repair, [2])
    await expectIntact(2)
  })

  test('that are missing from a copy fail its restore', async () => {
    await write(2, 20)
    const state = (await stores.partitions.load(2))!
    await stores.copied.add(3, batches(3, 0, 20))
    await restart('copied_batches', zeroed)
    const partition = { groupId: 3, topic: 'orders', number: 3, state, configuration: new Uint8Array(1) }
    const content = { keepTo: undefined, batches: stores.copied.read({ groupId: 3, from: 0, to: 20 }) }
    await expect(stores.snapshots.restore(partition, content)).rejects.toThrow('not at 0')
  })
})

describe.each([
  ['a seek', (ms: number) => reads().offsetAtTime(2, ms)],
  [
    "Kafka's search",
    async (timestampMin: number) =>
      (
        await reads().batches.searchTimestamps(2, {
          from: 0,
          to: 30,
          timestampMin,
          pick: 'first',
          erased: [],
        })
      ).found?.offset,
  ],
])('%s by time', (_, search) => {
  test('fails only if a lost batch may have the result, and waits for its repair', async () => {
    await write(2, 30)
    await restart(SLICE, zeroed)
    expect(await search(TIME + 25)).toBe(25)
    await expect(search(TIME + 3)).rejects.toMatchObject({ code: 'MESSAGES_DAMAGED' })
    hasPeer = true
    await stores.close()
    await open()
    expect(await search(TIME + 3)).toBe(3)
  })

  test('skips no batch that disappears right after the check for gaps', async () => {
    await write(2, 30)
    hasPeer = true
    jest.spyOn(stores.batches, 'gapInSearch').mockImplementationOnce(async () => {
      await query('DELETE FROM record_batches WHERE base_offset = 3')
      repair.suspect(2, 3)
      return undefined
    })
    expect(await search(TIME + 3)).toBe(3)
  })

  test.each([
    ['lost', 'DELETE FROM partition_state'],
    ['altered', 'UPDATE partition_state SET log_start = 28'],
    [
      'outdated',
      'UPDATE partition_state SET next_offset = 10; DELETE FROM record_batches WHERE base_offset >= 10',
    ],
  ])('skips no message of a partition whose state is %s', async (_, damage) => {
    await write(2, 30)
    await query(damage)
    const found = await search(TIME + 25).catch((error: unknown) => (error as { readonly code: string }).code)
    expect([25, 'STORAGE_FAILED']).toContain(found)
  })

  test('finds the intact messages after a stored end that is too early', async () => {
    await write(2, 30)
    await query('UPDATE partition_state SET next_offset = 5')
    expect(await search(TIME + 25)).toBe(25)
  })

  test('finds the batches that an older index page lacks', async () => {
    await write(2, 10)
    const revert = await remember(`${SLICE}_group_id_latest%`)
    await write(2, 20)
    await revert()
    expect(await search(TIME + 25)).toBe(25)
    expect(await repairedTables()).toEqual([SLICE])
  })
})

describe('bookkeeping', () => {
  test('an older page of leftover_batches deletes nothing of a replica that has returned', async () => {
    await write(2, 5)
    await stores.partitions.drop(2, 1)
    const revert = await remember('leftover_batches')
    await stores.leftovers.deleteOf([2])
    ends.clear()
    await write(2, 5)
    await revert()
    await stores.leftovers.delete(FOREVER)
    await expectIntact(2)
  })

  test('a replica can return although the record of its leftovers is lost', async () => {
    await write(2, 5)
    await stores.partitions.drop(2, 1)
    await restart('leftover_batches', zeroed)
    ends.clear()
    await write(2, 5)
    await expectIntact(2)
  })

  test('a lost list of slices is rebuilt', async () => {
    await write(2, 5)
    await tidy()
    await restart('batch_slices', zeroed)
    await write(2, 5)
    await tidy()
    await expectIntact(2)
    expect(await repairedTables()).toEqual(['batch_slices'])
  })

  test('no migration runs again after damage to their table', async () => {
    for (const harm of HARMS) {
      await restart('kysely_migration', harm)
      expect(await repairedTables()).toEqual(['kysely_migration'])
    }
    await query('COMMENT ON TABLE kysely_migration IS NULL')
    await restart('kysely_migration_pkey', zeroed)
    await query('COMMENT ON TABLE kysely_migration IS NULL')
    await expect(restart('kysely_migration', zeroed)).rejects.toThrow('unknown which migrations have run')
  })
})

describe('the metadata', () => {
  const state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, featureLevel: 7 }
  state.apply(1, parseMetadataCommand({ kind: 'bootstrap', at: TIME, clusterId: 'c', settings, brokers }))
  state.apply(2, parseMetadataCommand({ kind: 'create-topic', at: TIME, topic: 'orders', partitions: 1 }))
  const snapshot = state.toJSON()
  const flush = (appliedIndex: number, whole = false) =>
    stores.metadata.flush({ appliedIndex, appliedTerm: 1, snapshot, changes: allOf(snapshot), whole })

  test('is not loaded from an older snapshot, which could have a revoked key', async () => {
    await flush(2)
    const revert = await remember('metadata_snapshot_chunks')
    await flush(3)
    await revert()
    expect(await stores.metadata.load().catch(isDamage)).toBe(true)
  })

  test('does not look new after its only row is lost', async () => {
    await stores.metadata.flush({ appliedIndex: 2, appliedTerm: 1, changes: allOf(snapshot) })
    await restart('metadata_state', zeroed)
    expect(await stores.metadata.load().catch(isDamage)).toBe(true)
  })

  test('that an older version wrote is loaded and passes the check', async () => {
    await flush(2)
    await query(
      `UPDATE metadata_snapshot_chunks SET (snapshot_index, snapshot_term, chunk_count, checksum) = (NULL, NULL, NULL, NULL)`,
    )
    await stores.metadata.check()
    expect(await stores.metadata.load()).toMatchObject({ appliedIndex: 2 })
  })

  test.each(['metadata_state', 'metadata_snapshot_chunks_pkey', 'topics', 'topics_pkey'])(
    'is loaded and rewritten after damage to %s',
    async (relation) => {
      await flush(2)
      for (const harm of HARMS) {
        await restart(relation, harm)
        expect((await stores.metadata.load())!.state.toJSON()).toEqual(snapshot)
        await stores.metadata.check().catch(isDamage)
        expect(stores.damage.isReported()).toBe(true)
        await flush(2, true)
        await stores.metadata.check()
        expect(await query('SELECT name FROM topics')).toEqual([{ name: 'orders' }])
      }
    },
  )

  test.each(['metadata_snapshot_chunks', 'batch_slices'])(
    'is rewritten at startup although %s and the proofs are both unreadable',
    async (table) => {
      await flush(2)
      for (const harm of [flipped, missing]) {
        await restart(`row_proofs and ${table}`, harm)
        await stores.damage.repairAtStartup(() => flush(3, true))
        expect(await stores.metadata.load()).toMatchObject({ appliedIndex: 3 })
        expect(await repairedTables()).toContain('row_proofs')
      }
    },
  )

  test('counts as repaired only once its rewrite is committed', async () => {
    const committed = Promise.withResolvers<undefined>()
    metadataRewrite = committed.promise
    await flush(2)
    await restart('topics', zeroed)
    await stores.metadata.check().catch(isDamage)
    await repair.run()
    expect(repair.findings.stats).toMatchObject([{ table: 'topics', state: 'repairing' }])
    committed.resolve(undefined)
    await committed.promise
    expect(repair.findings.stats).toMatchObject([{ table: 'topics', state: 'repaired' }])
  })

  test.each([zeroed, missing])(
    'does not report audit events as repaired if memory lacks some (%#)',
    async (harm) => {
      hasAllAuditEvents = false
      await flush(2)
      await restart('audit_events', harm)
      await stores.metadata.check().catch(isDamage)
      await repair.run()
      expect(repair.findings.stats).toMatchObject([{ table: 'audit_events', state: 'skipped' }])
    },
  )

  test.each([zeroed, flipped])(
    'reports lost audit events, and restores the recent ones (%#)',
    async (harm) => {
      await flush(2)
      const events = await query('TABLE audit_events')
      await restart('audit_events', harm)
      await stores.metadata.check().catch(isDamage)
      expect(await repairedTables()).toEqual(['audit_events'])
      await flush(2, true)
      await stores.metadata.check()
      expect(await repairedTables()).toEqual(['audit_events'])
      expect(await query('TABLE audit_events')).toEqual(events)
    },
  )
})

test.each(['ON', 'OFF'])(
  'the inspection of a slice removes the replaced batches of an outdated page (index cleanup %s)',
  async (cleanup) => {
    await write(2, 40)
    const revert = await remember(SLICE, 8192)
    await compact(5)
    await query(`VACUUM (INDEX_CLEANUP ${cleanup}) ${SLICE}`)
    await revert()
    expect(await query('SELECT FROM messages')).toHaveLength(40)
    expect(await stores.damage.inspectSlice(0)).toEqual({ damage: [expect.stringContaining(SLICE)] })
    expect(await repairedTables()).toEqual([SLICE])
    expect(await query('SELECT FROM messages')).toHaveLength(35)
    expect(await stores.damage.inspectSlice(0)).toEqual({ damage: [] })
  },
)

test('the inspection of a slice removes the batches that another slice has', async () => {
  await write(2, 3)
  await query(`
    CREATE TABLE record_batches_5 PARTITION OF record_batches FOR VALUES IN (5);
    CREATE TEMPORARY TABLE moved AS TABLE record_batches;
    UPDATE moved SET slice = 5;
    INSERT INTO record_batches TABLE moved`)
  for (const slice of [0, 1])
    expect(await stores.damage.inspectSlice(slice)).toEqual({ damage: [], nextSlice: 5 })
  expect(await stores.damage.inspectSlice(5)).toEqual({ damage: [expect.stringContaining('moved')] })
  expect(await query('SELECT FROM messages')).toHaveLength(3)
  await expectIntact(2)
})

describe('a small table', () => {
  test('has its outdated index rebuilt, although no query has used it', async () => {
    await stores.removals.remove([7])
    const revert = await remember('removed_groups_pkey')
    await stores.removals.remove([8])
    expect(await stores.damage.inspect()).toEqual([])
    await revert()
    expect(await stores.damage.inspect()).toEqual([expect.stringContaining('removed_groups_pkey')])
    expect(await repairedTables()).toEqual(['removed_groups'])
    expect(await stores.damage.inspect()).toEqual([])
  })

  test('loses the replaced batches that an outdated page has brought back without their index entries', async () => {
    await write(2, 40)
    const revert = await remember(SLICE, 8192)
    await compact(5)
    await query(`VACUUM (INDEX_CLEANUP ON) ${SLICE}`)
    await revert()
    expect(await query(`SELECT term FROM ${SLICE}`)).toHaveLength(41)
    await stores.damage.inspect()
    expect(await repairedTables()).toEqual([SLICE])
    expect(await query(`SELECT term FROM ${SLICE}`)).toHaveLength(36)
  })

  test('is salvaged in the same round after a deadlock with a reader', async () => {
    await write(2, 1)
    await restart('batch_ranges', flipped)
    await stores.damage.inspect()
    const locks = `SELECT FROM pg_locks JOIN pg_database ON database = oid
      WHERE datname = current_database() AND relation = 'batch_ranges'::regclass`
    const reading = query(`
      SET deadlock_timeout = '1min';
      DO $$ BEGIN
        LOCK batch_ranges IN ACCESS SHARE MODE;
        WHILE NOT EXISTS (${locks} AND NOT granted) LOOP PERFORM pg_sleep(0.02); END LOOP;
        LOCK partition_state IN ACCESS SHARE MODE;
      END $$`)
    await eventually(async () => expect(await query(locks)).toHaveLength(1))
    expect(await repairedTables()).toEqual(['batch_ranges'])
    await reading
  })
})
