import { Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import {
  decodeRecords,
  encodeRecordBatch,
  readBatchHeader,
  splitBatches,
  withAppendTime,
  withArrivalTime,
} from '@sluice/domain'
import type { TransactionOutcome, TransactionStart } from '@sluice/partition'
import { pino } from 'pino'
import { BackupReads } from '../../src/backup/backup-reads.js'
import { restoredState } from '../../src/backup/restored-partition.js'
import { JobMessages } from '../../src/delivery/reading/job-messages.js'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { RETAINED_RANGES_MAX } from '../../src/retention/abort-removal.js'
import { BatchJoining } from '../../src/retention/batch-joining.js'
import { Retention } from '../../src/retention/retention.js'
import { TopicCompaction } from '../../src/retention/topic-compaction.js'
import { abortRemovalOf, removeAborts } from '../remove-aborts.js'
import { SingleReplica } from '../single-replica.js'

const { signal } = new AbortController()
const DAY_MS = 86_400_000
let one: SingleReplica
let producerId = 0n

beforeEach(async () => {
  one = await SingleReplica.start()
})
afterEach(() => one.destroy())

/** Begins a transaction with one batch for each value. Its first letter is the key, and a lone key is a tombstone. */
async function begin(...values: readonly string[]): Promise<TransactionStart> {
  const transaction = {
    producerId: ++producerId,
    epoch: 0,
    number: 1,
    transactionalId: 'id',
    startedAt: 0,
    timeoutMs: 1000,
  }
  await one.replica.leader().stepTransaction({ kind: 'begin', transaction })
  for (const [baseSequence, value] of values.entries()) {
    const timestamp = one.clock.now()
    const record = {
      timestamp,
      key: Buffer.from(value.charAt(0)),
      value: value.length > 1 ? Buffer.from(value) : null,
      headers: [],
    }
    const records = withAppendTime(withArrivalTime([record], timestamp))
    await one.replica
      .leader()
      .appends.produce(encodeRecordBatch({ records, producerId, producerEpoch: 0, baseSequence }), 'quorum', {
        firstSequence: undefined,
        transactionalId: 'id',
      })
  }
  return transaction
}

async function transact(outcome: TransactionOutcome, ...values: readonly string[]): Promise<void> {
  await one.replica.leader().stepTransaction({ kind: outcome, transaction: await begin(...values) })
}

const parts = () => ({
  replicas: () => [one.replica].values(),
  refresh: () => Promise.resolve(),
  stores: one.stores,
  readBatches: (groupId: number, offset: number, bytesMax: number) =>
    one.stores.batches.read(groupId, offset, bytesMax),
  clock: one.clock,
  logger: pino({ level: 'silent' }),
})

async function later(task: () => Promise<void>): Promise<void> {
  await one.flushed()
  one.clock.advance(2 * DAY_MS)
  await task()
  await one.flushed()
}

function compaction(): () => Promise<void> {
  const task = new TopicCompaction({ ...parts(), settingsOf: () => ({ retentionByKey: true }) })
  return () => later(() => task.compact(signal))
}

/** Restarts first, so that the messages come from the database. */
async function consumed(): Promise<readonly string[]> {
  await one.close()
  await one.open()
  return fetched()
}

async function fetched(): Promise<readonly string[]> {
  const values: string[] = []
  for (let offset = one.replica.logStart; offset < one.replica.stableOffset;) {
    const { batches, to } = await one.fetches.read({ offset, messagesMax: 1000, bytesMax: 1_000_000 })
    for (const { key, value } of batches.flatMap((batch) => decodeRecords(batch)))
      values.push(Buffer.from(value ?? key!).toString())
    offset = to
  }
  return values
}

describe.each([{}, { 'max.compaction.lag.ms': '1000' }])('compaction with the settings %j', (settings) => {
  beforeEach(() => {
    one.kafkaSettings = settings
  })

  test('removes aborted values and tombstones, and keeps what they would supersede', async () => {
    await transact('commit', 'a0', 'a1', 'b1', 'c1')
    await transact('abort', 'a2', 'b', 'c2')
    await compaction()()
    expect(await one.messagesInDatabase()).toEqual(['a1', 'b1', 'c1', 'c2'])
    expect(await consumed()).toEqual(['a1', 'b1', 'c1'])
  })

  test.each([
    ['commit', ['a2', 'b', 'c2', 'd1']],
    ['abort', ['a1', 'b1', 'c1', 'd1']],
  ] as const)('stops at an open transaction, and continues after its %s', async (outcome, left) => {
    const compact = compaction()
    await transact('commit', 'a0', 'a1', 'b1', 'c1')
    const open = await begin('a2', 'b', 'c2')
    await transact('commit', 'd1')
    await compact()
    expect(await one.messagesInDatabase()).toEqual(['a1', 'b1', 'c1', 'a2', '', 'c2', 'd1'])
    await one.replica.leader().stepTransaction({ kind: outcome, transaction: open })
    await compact()
    expect(await one.messagesInDatabase()).toHaveLength(left.length)
    expect(await consumed()).toEqual(left)
  })

  test('may leave nothing but a gap before an aborted message', async () => {
    const compact = compaction()
    await transact('commit', 'a0', 'a')
    await transact('abort', 'a2')
    await compact()
    await compact()
    expect(await one.messagesInDatabase()).toEqual(['a2'])
    expect(await consumed()).toEqual([])
  })
})

test('only committed batches are joined, and joining continues when a transaction ends', async () => {
  await one.usePostgres()
  const task = new BatchJoining({ ...parts(), settingsOf: () => ({}), afterMs: DAY_MS })
  const join = async (): Promise<readonly number[]> => {
    await later(() => task.join(signal))
    return (await one.stores.batches.read(one.info.groupId, 0, 2 ** 30)).map(
      (batch) => readBatchHeader(batch).recordCount,
    )
  }
  const [first, second] = [
    ['a1', 'a2', 'a3', 'a4', 'a5'],
    ['b1', 'b2', 'b3', 'b4', 'b5'],
  ]
  await transact('commit', ...first)
  const open = await begin('x1', 'x2')
  await transact('commit', ...second)
  expect(await join()).toEqual([4, 1, 1, 1, 1, 1, 1, 1, 1])
  await one.replica.leader().stepTransaction({ kind: 'abort', transaction: open })
  expect(await join()).toEqual([4, 1, 1, 1, 4, 1])
  expect((await one.messagesInDatabase()).toSorted()).toEqual([...first, ...second])
  expect(await consumed()).toEqual([...first, ...second])
})

test('retention stops at an open transaction, and a restore starts after the ranges that it dropped', async () => {
  await transact('abort', 'a1', 'a2')
  await transact('commit', 'b1')
  await begin('c1')
  await new Retention({
    ...parts(),
    settingsOf: () => ({ retentionMs: 1 }),
    inheritedLimitsOf: () => ({}),
    startOf: () => Promise.resolve(4),
    tidy: () => Promise.resolve({ dropped: 0 }),
  }).enforce(signal)
  expect(one.replica.logStart).toBe(3)

  const reads = new BackupReads(
    new PartitionReader({ ...parts(), offsetAtTime: () => Promise.resolve(undefined) }),
  )
  const { head, bytes } = await reads.state(one.replica, {
    part: 'producers',
    snapshot: undefined,
    position: 0,
  })
  expect(head.droppedEnd).toBe(2)
  const backup = { start: 0, consumers: undefined, producers: bytes, batches: Readable.from([]) }
  const { logStart, transactions } = await restoredState(backup, false)
  expect(logStart).toBe(2)
  expect(transactions?.aborted).toEqual([{ producerId, firstOffset: 3, lastOffset: 3 }])
})

describe('the removal of aborted messages', () => {
  const rangeCount = (): number | undefined => one.replica.committed.transactions?.abortedCount
  const storedBatches = () => one.stores.batches.read(one.info.groupId, 0, 2 ** 30)

  async function abortBetweenCommits(): Promise<void> {
    await transact('commit', 'a1')
    await transact('abort', 'x1', 'x2')
    await transact('commit', 'b1')
    await one.flushed()
  }

  test('waits for the retention time and for open transactions, and extends the previous gap', async () => {
    const removal = abortRemovalOf(one, DAY_MS)
    const remove = () => later(() => removeAborts(one, removal))
    await transact('commit', 'a1')
    await transact('abort', 'x1', 'x2')
    const open = await begin('y1')
    await transact('abort', 'z1')
    await transact('commit', 'b1')
    await removeAborts(one, removal)
    expect(await one.messagesInDatabase()).toEqual(['a1', 'x1', 'x2', 'y1', 'z1', 'b1'])
    const before = await storedBatches()
    await remove()
    expect(await one.messagesInDatabase()).toEqual(['a1', 'x2', 'y1', 'z1', 'b1'])
    await one.replica.leader().stepTransaction({ kind: 'abort', transaction: open })
    await remove()
    expect(await storedBatches()).toEqual([before[0], expect.objectContaining({ length: 61 }), before.at(-1)])
    expect(await consumed()).toEqual(['a1', 'b1'])
    expect(rangeCount()).toBe(0)
  })

  test('does not wait in a partition with many aborted ranges', async () => {
    await abortBetweenCommits()
    const removal = abortRemovalOf(one, DAY_MS)
    await removeAborts(one, removal)
    jest
      .spyOn(one.replica.committed.transactions!, 'abortedCount', 'get')
      .mockReturnValue(RETAINED_RANGES_MAX)
    await removeAborts(one, removal)
    expect(await one.messagesInDatabase()).toEqual(['a1', 'b1'])
  })

  test('reads nothing while only the last batch is aborted', async () => {
    await transact('abort', 'x1', 'x2')
    const removal = abortRemovalOf(one)
    await removeAborts(one, removal)
    const read = jest.spyOn(one.stores.batches, 'read')
    await later(() => removeAborts(one, removal))
    expect(read).not.toHaveBeenCalled()
    expect(removal.remove([one.replica], signal)).toBeUndefined()
  })

  test('keeps them hidden on a replica that has not flushed it', async () => {
    await abortBetweenCommits()
    one.databaseFault = new Error('the database is down')
    await abortRemovalOf(one).remove([one.replica], signal)
    expect([rangeCount(), await one.messagesInDatabase()]).toEqual([0, ['a1', 'x1', 'x2', 'b1']])
    expect(await fetched()).toEqual(['a1', 'b1'])
    expect(await consumed()).toEqual(['a1', 'b1'])
    one.databaseFault = undefined
    await one.flushed()
    expect(await fetched()).toEqual(['a1', 'b1'])
  })

  test('hides them from a request that read them before', async () => {
    await abortBetweenCommits()
    const messages = new JobMessages(one.replica, one.reader)
    await messages.seek(1)
    await removeAborts(one)
    expect(await messages.read(1)).toBeUndefined()
  })

  test('is completed after a crash between its two steps', async () => {
    await abortBetweenCommits()
    jest.spyOn(one.replica.leader(), 'removeAborts').mockRejectedValue(one.replica.notLeader())
    await abortRemovalOf(one).remove([one.replica], signal)
    expect([await consumed(), rangeCount()]).toEqual([['a1', 'b1'], 1])
    await removeAborts(one)
    expect([await consumed(), rangeCount()]).toEqual([['a1', 'b1'], 0])
  })

  test('is safe for a backup, which gets no aborted message, and rejects a client that would not notice it', async () => {
    await abortBetweenCommits()
    await begin('y1')
    const reads = new BackupReads(one.reader)
    const { head, bytes } = await reads.batches(one.replica, 0)
    expect(head.committedTo).toBe(4)
    const records = splitBatches(bytes).batches.flatMap((batch) => decodeRecords(batch))
    expect(records.map(({ offset }) => offset)).toEqual([0, 3, 4])
    await removeAborts(one)
    expect((await reads.batches(one.replica, 0)).head.removedEnd).toBe(4)
    const call = { part: 'producers', snapshot: undefined, position: 0 } as const
    await expect(reads.state(one.replica, call)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    expect((await reads.state(one.replica, { ...call, readsOutcomes: true })).head.removedEnd).toBe(4)
  })
})
