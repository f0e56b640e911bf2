import { randomInt, randomUUID } from 'node:crypto'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import {
  decodeRecords,
  encodeRecordBatch,
  readBatchHeader,
  sliceBatch,
  type TopicSettings,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import { BatchSlices, setCompression, retentionStart } from '@sluice/persistence'
import type { NodeId } from '@sluice/raft'
import { sql } from 'kysely'
import { pino } from 'pino'
import { readBrokerConfig } from '../../src/config.js'
import { BatchJoining, type BatchJoiningParts } from '../../src/retention/batch-joining.js'
import { LIMITS, requestId, SingleReplica } from '../single-replica.js'

const { signal } = new AbortController()
const AGE_MS = 600_000
const HOUR_MS = 3_600_000
let one: SingleReplica
let sequence: number

beforeEach(async () => {
  one = await SingleReplica.start()
  sequence = 0
})
afterEach(() => one.destroy())

function joining(parts: Partial<BatchJoiningParts> = {}): BatchJoining {
  return new BatchJoining({
    replicas: () => [one.replica].values(),
    settingsOf: () => ({}),
    afterMs: AGE_MS,
    stores: one.stores,
    clock: one.clock,
    logger: pino({ level: 'silent' }),
    ...parts,
  })
}

/** Publishes batches as a write manager does, 100 ms apart. */
async function produce(
  batchCount: number,
  { count = 1, value = (): string => `v${sequence}` } = {},
): Promise<void> {
  const appends = Array.from({ length: batchCount }, () => {
    one.clock.advance(100)
    const at = one.clock.now() - 3
    const plain = Array.from({ length: count }, () => ({
      timestamp: at - (sequence % 3) * 150,
      key: null,
      value: Buffer.from(value()),
      headers: [],
    }))
    sequence += count
    const entry = { id: String(sequence).padStart(32, '0'), at, first: 0, count }
    const records = withAppendTime(withDedupEntries(plain, [entry]))
    return one.replica
      .leader()
      .appends.produce(
        encodeRecordBatch({ records, producerId: 1n, producerEpoch: 0, baseSequence: sequence - count }),
      )
  })
  await Promise.all(appends)
  await one.flushed()
}

const stored = (): Promise<readonly Uint8Array[]> => one.stores.batches.read(one.info.groupId, 0, 2 ** 30)

/** Returns the number of messages in each stored batch afterwards. */
async function joinAfter(ms: number, task = joining()): Promise<number[]> {
  one.clock.advance(ms)
  await task.join(signal)
  await one.flushed()
  return (await stored()).map((batch) => readBatchHeader(batch).recordCount)
}

async function restart(): Promise<void> {
  await one.close()
  await one.open()
}

test('consumers, seeks, SQL and retention limits get the same results after joining, and after a copy', async () => {
  await one.usePostgres()
  const { database, info } = one
  const { groupId } = info
  const startedAt = one.clock.now()
  await produce(8)
  await produce(4, { count: 3 })
  await produce(1)
  const observe = async (): Promise<unknown> => {
    const limits = Array.from({ length: 15 }, (_, i) => [
      { oldestTimestamp: startedAt + i * 100 },
      { oldestTimestamp: startedAt + i * 100, arrivals: { olderBefore: 2, youngerFrom: 11 } },
      { messages: i + 1 },
      { bytes: i * 170 + 1 },
    ]).flat()
    const { batches } = await one.fetches.read({ offset: 0, messagesMax: 100, bytesMax: 1_000_000 })
    const request = {
      consumerId: 1,
      requestId: requestId(sequence++),
      attempt: 1,
      skipDeleted: true,
      isRetry: false,
    }
    return {
      messages: batches.flatMap((batch) =>
        decodeRecords(batch).map(({ offset }) => sliceBatch(batch, offset, 1)),
      ),
      arrivals: (await one.inOrder.arrivals({ ...request, messagesMax: 100, windowMs: 200 })).arrivals,
      rows: (await sql`SELECT * FROM messages ORDER BY message_offset`.execute(database)).rows,
      seeks: await Promise.all(
        Array.from({ length: 15 }, (_, i) =>
          one.stores.partitions.offsetAtTime(groupId, startedAt + i * 100),
        ),
      ),
      starts: await Promise.all(limits.map((limit) => retentionStart(one.stores.batches, groupId, limit))),
      bytes: await one.stores.batches.retainedBytes(),
    }
  }
  const before = await observe()
  expect(await joinAfter(HOUR_MS)).toEqual([20, 1])
  expect(await observe()).toEqual(before)

  const rows = await one.stores.snapshots.read({ groupId, fromOffset: 0, nextOffset: 21 })
  const batches = rows.map((row) => ({ ...readBatchHeader(row.bytes), ...row }))
  const state = (await one.stores.partitions.load(groupId))!
  const configuration = one.replica.group.configurationBytes
  await one.stores.snapshots.restore(
    { ...info, state, configuration },
    { keepTo: undefined, batches: Readable.from([batches]) },
  )
  expect(await observe()).toEqual(before)
})

function orderEvent(): string {
  const item = (): object => ({
    sku: `SKU-${randomInt(1000, 9999)}`,
    quantity: randomInt(1, 9),
    price: randomInt(9999) / 100,
  })
  return JSON.stringify({
    type: 'order.created',
    id: randomUUID(),
    occurredAt: new Date(one.clock.now()).toISOString(),
    customer: { id: randomUUID(), email: `user${randomInt(99_999)}@example.com` },
    items: [item(), item()],
    currency: 'EUR',
    total: randomInt(99_999) / 100,
    status: ['pending', 'paid', 'shipped'][randomInt(3)],
    channel: ['web', 'app'][randomInt(2)],
  }).padEnd(365)
}

test('single events of 365 bytes take at most 200 bytes of disk space each, even in slices without compression', async () => {
  await one.usePostgres()
  const count = 9000
  await one.close()
  await one.open({ ...LIMITS, unflushedBytesMax: 2 ** 28 })
  while (sequence < count) await produce(1000, { value: orderEvent })
  const task = joining()
  // The second turn continues after the first one's flush.
  await joinAfter(HOUR_MS, task)
  await joinAfter(0, task)
  const slices = new BatchSlices(one.database)
  for (let round = 0; round < 7; round++) await slices.tidy()
  const { rows } = await sql<{ bytes: number }>`
    SELECT sum(pg_total_relation_size('record_batches_' || slice))::bigint
      + pg_total_relation_size('compressing_batches') AS bytes
    FROM batch_slices`.execute(one.database)
  expect(rows[0]!.bytes / count).toBeLessThanOrEqual(200)
  expect(await one.messagesInDatabase()).toHaveLength(count)
})

test('joined batches are compressed unless compression is off', async () => {
  await one.usePostgres()
  for (const compression of ['off', 'auto'] as const) {
    await setCompression(one.database, compression)
    await produce(20, { value: orderEvent })
    await joinAfter(HOUR_MS)
  }
  const { rows } = await sql`
    SELECT pg_column_compression(bytes) AS method FROM record_batches WHERE last_offset > base_offset ORDER BY base_offset`.execute(
    one.database,
  )
  expect(rows).toEqual([{ method: null }, { method: 'pglz' }])
})

test('retention continues from the middle of a joined batch', async () => {
  await produce(10)
  const oldestTimestamp = one.clock.now() - 250
  await joinAfter(HOUR_MS)
  await one.replica.leader().trim(3)
  await one.flushed()
  expect(await one.messagesInDatabase()).toHaveLength(7)
  expect(await retentionStart(one.stores.batches, one.info.groupId, { oldestTimestamp })).toBe(7)
})

test('a joined batch ends at a large batch, a new leader, a new hour, its size limit and a recent batch', async () => {
  await produce(4)
  await produce(1, { count: 2, value: () => 'x'.repeat(3000) })
  await produce(5)
  await restart()
  await produce(6)
  one.clock.advance(HOUR_MS)
  await produce(14, { count: 100 })
  one.clock.advance(2 * AGE_MS)
  await produce(5)
  const task = joining()
  expect(await joinAfter(AGE_MS - 1000, task)).toEqual([4, 2, 5, 6, 1000, 400, 1, 1, 1, 1, 1])
  expect(await joinAfter(AGE_MS, task)).toEqual([4, 2, 5, 6, 1000, 400, 4, 1])
})

test('an idle partition causes no query, and a new leader does not scan it again', async () => {
  await one.usePostgres()
  await produce(600, { value: () => 'x'.repeat(sequence < 590 ? 5000 : 1) })
  let queryCount = 0
  const stores = one.postgres.storesOn(
    one.database.withPlugin({
      transformQuery: ({ node }) => node,
      transformResult: ({ result }) => {
        queryCount++
        return Promise.resolve(result)
      },
    }),
  )
  const task = joining({ stores })
  expect(await joinAfter(HOUR_MS, task)).toHaveLength(592)
  queryCount = 0
  await joinAfter(HOUR_MS, task)
  expect(queryCount).toBe(0)
  await restart()
  await joinAfter(HOUR_MS, joining({ stores }))
  expect(queryCount).toBe(3)
})

test.each<[string, Partial<BatchJoiningParts>]>([
  ['joining is off', { afterMs: 0 }],
  ['the topic is compacted', { settingsOf: (): TopicSettings => ({ retentionByKey: true }) }],
  ['the messages expire soon', { settingsOf: (): TopicSettings => ({ retentionMs: 1.5 * AGE_MS }) }],
])('nothing is joined if %s', async (_, parts) => {
  await produce(5)
  expect(await joinAfter(HOUR_MS, joining(parts))).toHaveLength(5)
  expect(await joinAfter(0)).toEqual([4, 1])
})

test('joining waits for an offline replica', async () => {
  await produce(5)
  const { group } = one.replica
  const configuration = { ...group.configuration, voters: [1, 2] as NodeId[] }
  jest.spyOn(group, 'configuration', 'get').mockReturnValue(configuration)
  const peer = {
    match: group.commit,
    next: group.commit + 1,
    state: 'probe' as const,
    recentActive: false,
    isLost: true,
    snapshotAttempts: 0,
  }
  jest.spyOn(group, 'progress').mockReturnValue(peer)
  const task = joining()
  expect(await joinAfter(HOUR_MS, task)).toHaveLength(5)
  peer.isLost = false
  expect(await joinAfter(0, task)).toEqual([4, 1])
})

test('joining does not fill the flush backlog, which would stop publishing', async () => {
  for (let i = 0; i < 2; i++) await produce(200, { value: () => 'x'.repeat(3500) })
  one.databaseFault = new Error('the database is read-only')
  one.clock.advance(HOUR_MS)
  await joining().join(signal)
  expect(one.replica.hasFlushedCompaction).toBe(false)
  expect(one.replica.shortage).toBeUndefined()
  one.databaseFault = undefined
})

test('a corrupt batch does not get a new checksum', async () => {
  await one.usePostgres()
  await produce(6, { value: () => 'x'.repeat(100) })
  await sql`UPDATE record_batches SET bytes = set_byte(bytes, 100, 0) WHERE base_offset = 2`.execute(
    one.database,
  )
  expect(await joinAfter(HOUR_MS)).toHaveLength(6)
})

test('an age within the idempotency window is rejected', () => {
  expect(() => readBrokerConfig({ BROKER_JOIN_BATCHES_AFTER_MS: '599999' })).toThrow('at least 600000')
})
