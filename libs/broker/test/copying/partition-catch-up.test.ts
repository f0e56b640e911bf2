import { createHash } from 'node:crypto'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { RPC, RpcMethod } from '@sluice/contracts'
import {
  encodeRecordBatch,
  encodeSourceBatch,
  encodeSparseBatch,
  stampBatch,
  toOffset,
  withAppendTime,
  withDedupEntries,
} from '@sluice/domain'
import { type ByteParts, partsOf, RateSpacer, systemClock } from '@sluice/foundation'
import { DedupKeys, HELD_KEYS_PER_PARTITION_MAX } from '@sluice/partition'
import type { SnapshotSource } from '@sluice/raft'
import { sql } from 'kysely'
import { pino } from 'pino'
import { DatabaseSnapshots } from '../../src/copying/database-snapshots.js'
import { PartitionCatchUp } from '../../src/copying/partition-catch-up.js'
import { RangeCalls } from '../../src/copying/range-calls.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const CONFIGURATION = Uint8Array.from([1, 2, 3])
/** Three of these fill a chunk. */
const LARGE = 'x'.repeat(300_000)
const ROOMY = { ...LIMITS, unflushedBytesMax: 10_000_000 }
const SENDER = 1

let from: SingleReplica
let to: SingleReplica
/** The number of chunks requested from the sender. */
let pieces: number
/** The sender crashes before it sends the chunk with this number. */
let diesAt: number
/** Runs before each chunk is sent. */
let onPiece: () => Promise<void>

beforeEach(async () => {
  from = await SingleReplica.start(ROOMY)
  await from.usePostgres()
  to = await SingleReplica.start(ROOMY)
  await to.usePostgres()
  pieces = 0
  diesAt = Number.POSITIVE_INFINITY
  onPiece = () => Promise.resolve()
})

afterEach(async () => {
  await from.destroy()
  await to.destroy()
})

async function produce(replica: SingleReplica, texts: readonly string[]): Promise<void> {
  for (const text of texts)
    await replica.replica.leader().appends.produce(batchOf([`${text}a`, `${text}b ${LARGE}`]))
  await replica.flushed()
}

/** Replaces batches with an empty one, as compaction does when all their messages are superseded. */
async function compactedAt(partition: SingleReplica, first: number, end: number): Promise<void> {
  const { replica } = partition
  const bytes = encodeSparseBatch({ records: [], offsetCount: end - first, maxTimestamp: 5 })
  stampBatch(bytes, toOffset(first), 1)
  await replica.leader().compact(bytes)
  await partition.flushed()
  expect(replica.hasFlushedCompaction).toBe(true)
}

/** Creates a fresh instance, as after a restart. */
function catchUp(): PartitionCatchUp {
  const sender = new RangeCalls(from.stores, () => undefined)
  const ranges = new RangeCalls(to.stores, (id) =>
    id !== SENDER
      ? undefined
      : {
          request: (method, payload) => {
            if (method === RpcMethod.RANGE_READ && ++pieces >= diesAt)
              return Promise.reject(new Error('the connection broke'))
            if (method !== RpcMethod.RANGE_READ) return respond(sender, method, payload)
            return onPiece().then(() => respond(sender, method, payload))
          },
        },
  )
  const rate = new RateSpacer(1e9, systemClock)
  return new PartitionCatchUp({ stores: to.stores, ranges, rate, logger: pino({ level: 'silent' }) })
}

async function respond(ranges: RangeCalls, method: number, payload: ByteParts): Promise<Uint8Array> {
  const range = RPC.RANGE_READ.request.decode(Buffer.concat(partsOf(payload)))
  return method === RpcMethod.RANGE_READ
    ? RPC.RANGE_READ.response.encode(await ranges.read(range))
    : RPC.RANGE_DIGEST.response.encode({ found: (await ranges.digest(range)) ?? null })
}

function snapshot(): Promise<SnapshotSource> {
  const snapshots = new DatabaseSnapshots(from.stores)
  return snapshots.open(from.replica.info, () => CONFIGURATION)
}

async function bringUp(by: PartitionCatchUp, source: SnapshotSource): Promise<void> {
  const { info } = to.replica
  const { signal } = new AbortController()
  const prepared = await by.prepare(info, source, { brokers: [SENDER], signal })
  await new DatabaseSnapshots(to.stores).restore(info, prepared)
}

async function expectSame(): Promise<void> {
  const { configuration, logConfiguration, ...stored } = (await to.stores.partitions.load(2))!
  expect(stored).toEqual({ ...(await from.stores.partitions.load(2)), logConfiguration: undefined })
  expect([configuration, logConfiguration].map((one) => Uint8Array.from(one!))).toEqual([
    CONFIGURATION,
    CONFIGURATION,
  ])
  const columns = ['base_offset', 'term', 'raft_index', 'latest_timestamp', 'end_bytes', 'bytes'] as const
  const rowsOf = async ({ database, replica }: SingleReplica): Promise<unknown> => {
    const rows = await database
      .selectFrom('record_batches')
      .select(columns)
      .where('last_offset', '>=', replica.logStart)
      .orderBy('base_offset')
      .execute()
    return rows.map((row) => ({ ...row, bytes: createHash('sha256').update(row.bytes).digest('hex') }))
  }
  expect(await rowsOf(to)).toEqual(await rowsOf(from))
  expect(await to.database.selectFrom('copied_batches').select('base_offset').execute()).toEqual([])
}

describe('a replica that lacks part of a partition', () => {
  test('receives only that part and the state', async () => {
    await produce(from, ['1', '2', '3', '4', '5'])
    const first = catchUp()
    await bringUp(first, await snapshot())
    expect(first.counters).toMatchObject({ batches: 5, kept: 0 })
    await produce(from, ['6', '7'])
    const move = {
      kind: 'deliver',
      consumerId: 4,
      requestId: requestId(1),
      from: 0,
      to: 7,
      attempt: 1,
    } as const
    await from.replica.leader().updateConsumer(move)
    await from.flushed()
    const second = catchUp()
    await bringUp(second, await snapshot())
    expect(second.counters).toMatchObject({ batches: 2, kept: 10 })
    await expectSame()
  })

  test('has a state that need not match the log, until the log has continued from it', async () => {
    await produce(from, ['1'])
    await bringUp(catchUp(), await snapshot())
    const restored = (await to.stores.partitions.load(2))!
    expect(restored.configuration).toBeDefined()
    const { appliedIndex, appliedTerm, nextOffset, logStart } = restored
    const place = { groupId: 2, topic: 'orders', number: 1, appliedTerm, nextOffset, logStart }
    const delta = { ...place, batches: [], previousIndex: appliedIndex, appliedIndex: appliedIndex + 1 }
    await to.stores.partitions.flush([delta])
    expect((await to.stores.partitions.load(2))?.configuration).toBeUndefined()
  })

  test('receives no batches when only the state has changed', async () => {
    await produce(from, ['1', '2'])
    await bringUp(catchUp(), await snapshot())
    await from.replica.leader().appends.resolveKeys([requestId(7)])
    await from.flushed()
    const second = catchUp()
    await bringUp(second, await snapshot())
    expect(second.counters).toEqual({ batches: 0, bytes: 0, kept: 4 })
    await expectSame()
    expect((await to.stores.partitions.load(2))!.fenced).toEqual([{ id: requestId(7), end: 4 }])
  })

  test('receives the dedup keys', async () => {
    const keyHash = 'ab'.repeat(16)
    const record = { timestamp: 0, key: null, value: Buffer.from('1'), headers: [] }
    const entry = { id: requestId(1), keyHash, at: 5, first: 0, count: 1 }
    await from.replica
      .leader()
      .appends.produce(encodeRecordBatch({ records: withAppendTime(withDedupEntries([record], [entry])) }))
    await from.flushed()
    await bringUp(catchUp(), await snapshot())
    const keys = new DedupKeys((await to.stores.partitions.load(2))!.dedupKeys)
    expect(keys.find(keyHash, 0)).toEqual({ kind: 'stored', baseOffset: 0, at: 5 })
  })

  test('receives a full table of held keys', async () => {
    const job = { timestamp: 0, key: null, value: null, headers: [], hold: { group: 'workers' } }
    for (let position = 0; position < HELD_KEYS_PER_PARTITION_MAX; position += 5000) {
      const records = Array.from({ length: 5000 }, (_, i) => ({
        ...job,
        keyHash: String(position + i).padStart(32, 'f'),
      }))
      await from.replica
        .leader()
        .appends.produce(encodeSourceBatch(records, { id: 's', position, token: 't' }, 1))
      await from.flushed()
    }
    await bringUp(catchUp(), await snapshot())
    const { heldKeys = [] } = (await to.stores.partitions.load(2))!
    expect([heldKeys.length, heldKeys.at(-1)]).toEqual([
      HELD_KEYS_PER_PARTITION_MAX,
      [...from.replica.heldKeys.all()].at(-1),
    ])
  }, 120_000)

  test('receives compacted batches, even if compaction runs during the copy, and takes the rest from the log', async () => {
    const texts = ['1', '2', '3', '4', '5', '6', '7', '8']
    await produce(from, texts)
    await compactedAt(from, 0, 4)
    const source = await snapshot()
    // The first chunk has the earlier compaction, and the next one begins inside the new compaction.
    onPiece = async () => {
      if (pieces === 2) await compactedAt(from, 0, 12)
    }
    const one = catchUp()
    await bringUp(one, source)
    const rowsOf = ({ database }: SingleReplica) =>
      database
        .selectFrom('record_batches')
        .select(['base_offset', 'last_offset', 'term', 'raft_index'])
        .orderBy('base_offset')
        .execute()
    const there = await rowsOf(from)
    expect(there.slice(0, 2)).toMatchObject([{ last_offset: 11 }, { base_offset: 12 }])
    expect(await rowsOf(to)).toEqual(there)
  })

  test('resumes after a crash of the sender or of the receiver', async () => {
    await produce(from, ['1', '2', '3', '4', '5', '6', '7', '8'])
    const source = await snapshot()
    diesAt = 2
    const first = catchUp()
    await expect(bringUp(first, source)).rejects.toThrow('the connection broke')
    expect(first.counters.batches).toBe(3)
    // Nothing is visible until the copy is complete.
    expect((await to.stores.partitions.load(2))?.nextOffset ?? 0).toBe(0)
    // Both brokers have restarted, and the partition has grown.
    await produce(from, ['9'])
    diesAt = Number.POSITIVE_INFINITY
    const second = catchUp()
    await bringUp(second, await snapshot())
    expect(second.counters).toMatchObject({ batches: 6, kept: 6 })
    await expectSame()
  })

  test('keeps the assembled batches after a crash, and does not fetch them again', async () => {
    for (let i = 0; i < 40; i += 10)
      await produce(
        from,
        Array.from({ length: 10 }, (_, k) => String(i + k)),
      )
    const { database } = to
    await sql`ALTER TABLE partition_state ADD CONSTRAINT no_room CHECK (next_offset < 60)`.execute(database)
    await expect(bringUp(catchUp(), await snapshot())).rejects.toThrow('no_room')
    await sql`ALTER TABLE partition_state DROP CONSTRAINT no_room`.execute(database)
    // The broker restarts, and finds a partition from which its log cannot continue.
    const left = (await to.stores.partitions.load(2))!
    expect(left.isRestoring).toBe(true)
    expect(left.nextOffset).toBeGreaterThan(20)
    await catchUp().open()
    await produce(from, ['more'])
    const second = catchUp()
    await bringUp(second, await snapshot())
    expect(second.counters).toMatchObject({ batches: 1, kept: 80 })
    await expectSame()
  })

  test('keeps the staged batches of an earlier attempt until the log has delivered them too', async () => {
    await produce(from, ['1', '2', '3', '4'])
    diesAt = 2
    await expect(bringUp(catchUp(), await snapshot())).rejects.toThrow('the connection broke')
    const left = async (): Promise<readonly number[]> => {
      await catchUp().open()
      const rows = await to.database.selectFrom('copied_batches').select('base_offset').execute()
      return rows.map((row) => row.base_offset)
    }
    expect(await left()).toEqual([0, 2, 4])
    await produce(to, ['1', '2'])
    expect(await left()).toEqual([4])
    await produce(to, ['3'])
    expect(await left()).toEqual([])
  })

  test('receives the batches that differ from its stored or staged ones', async () => {
    await produce(from, ['1', '2', '3'])
    await produce(to, ['1', 'another', '3'])
    const ranges = new RangeCalls(to.stores, () => ({
      request: (method, payload) => respond(new RangeCalls(to.stores, () => undefined), method, payload),
    }))
    await to.stores.copied.add(2, await ranges.readFrom(2, { groupId: 2, from: 2, to: 6 }))
    const only = catchUp()
    await bringUp(only, await snapshot())
    expect(only.counters).toMatchObject({ batches: 3, kept: 0 })
    await expectSame()
  })

  test('receives the whole batch that contains the log start offset', async () => {
    await produce(from, ['1', '2', '3', '4'])
    await from.replica.leader().trim(3)
    await from.flushed()
    const source = await snapshot()
    diesAt = 1
    await expect(bringUp(catchUp(), source)).rejects.toThrow('the connection broke')
    diesAt = Number.POSITIVE_INFINITY
    const second = catchUp()
    await bringUp(second, source)
    expect(second.counters.batches).toBe(3)
    expect(await to.messagesInDatabase()).toHaveLength(5)
    const third = catchUp()
    await produce(from, ['5'])
    await bringUp(third, await snapshot())
    expect(third.counters.batches).toBe(1)
    expect(await to.messagesInDatabase()).toHaveLength(7)
  })
})

test('a partition with transactions is not copied from a replica that lags behind the snapshot', async () => {
  const transaction = {
    producerId: 5n,
    epoch: 0,
    number: 1,
    transactionalId: 'id',
    startedAt: 0,
    timeoutMs: 1,
  }
  await from.replica.leader().stepTransaction({ kind: 'begin', transaction })
  await produce(from, ['1'])
  const source = await snapshot()
  await from.shiftDatabase(-1)
  await expect(bringUp(catchUp(), source)).rejects.toThrow('has not reached the snapshot')
  await from.shiftDatabase(1)
  await bringUp(catchUp(), source)
  await expectSame()
})
