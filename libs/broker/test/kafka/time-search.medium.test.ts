import { afterEach, expect, jest, test } from '@jest/globals'
import { encodeRecordBatch, withDedupEntries } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import { BatchSlices } from '@sluice/persistence'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { TimeSearch } from '../../src/kafka/apis/time-search.js'
import { INFO, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const NOW = Date.now()
const YEAR_MS = 365 * 86_400_000
const ERASED = [5, 17]
const never = (): boolean => false

let one: SingleReplica
afterEach(() => one.destroy())

async function start(recentBytesMax: number): Promise<() => TimeSearch> {
  one = await SingleReplica.start({ ...LIMITS, recentBytesMax }, { ...INFO, erased: ERASED })
  await one.usePostgres()
  const reader = new PartitionReader({
    readBatches: (...range) => one.stores.batches.read(...range),
    offsetAtTime: (groupId, ms) => one.stores.partitions.offsetAtTime(groupId, ms),
  })
  return () => new TimeSearch({ stores: one.stores, reader })
}

/** Stores the batches in a slice of their own. The first has no arrival time, like a compacted batch. */
async function store(batches: readonly (readonly number[])[]): Promise<void> {
  for (const [i, timestamps] of batches.entries()) {
    const records = timestamps.map((timestamp) => ({ timestamp, key: null, value: null, headers: [] }))
    const entry = { id: requestId(one.replica.nextOffset), at: NOW, first: 0, count: records.length }
    await one.replica
      .leader()
      .appends.produce(encodeRecordBatch({ records: i === 0 ? records : withDedupEntries(records, [entry]) }))
  }
  await one.flushed()
  await new BatchSlices(one.database, { sliceBytes: 1 }).openNext()
}

test.each([
  ['the database', 0],
  ['memory', 1_000_000],
])('a search in %s agrees with a scan, whatever the timestamps are', async (_place, recentBytesMax) => {
  const newSearch = await start(recentBytesMax)
  const reused = newSearch()
  const random = new SeededRandom(7)
  const times = [-1, 1234, NOW - YEAR_MS, NOW, NOW, NOW + YEAR_MS]
  const anyTime = (): number => times[random.below(times.length)]! + random.below(4)
  const all: number[] = []
  for (let round = 0; round < 6; round++) {
    const batches = Array.from({ length: 4 }, () => [anyTime(), anyTime()])
    all.push(...batches.flat())
    await store(batches)
    await one.replica.leader().trim(5 * round)
    const kept = all
      .map((timestamp, offset) => ({ offset, timestamp }))
      .filter(({ offset }) => offset >= 5 * round && !ERASED.includes(offset))
    const firstAt = (ms: number) => kept.find(({ timestamp }) => timestamp >= ms)
    for (const search of [reused, newSearch()]) {
      expect(await search.highest(one.replica, never)).toEqual(
        firstAt(Math.max(...kept.map(({ timestamp }) => timestamp))),
      )
      for (const ms of new Set(kept.map(({ timestamp }) => timestamp + 1)))
        expect(await search.first(one.replica, ms, never)).toEqual(firstAt(ms))
    }
  }
})

test('a search that was stopped continues when it is retried', async () => {
  const search = (await start(0))()
  await store([[NOW]])
  await store([[NOW], [NOW + YEAR_MS]])
  const oneStep = () => search.first(one.replica, NOW + 1, jest.fn(() => true).mockReturnValueOnce(false))
  await expect(oneStep()).rejects.toMatchObject({ code: ErrorCode.LEADER_NOT_AVAILABLE })
  expect(await oneStep()).toEqual({ offset: 2, timestamp: NOW + YEAR_MS })
})
