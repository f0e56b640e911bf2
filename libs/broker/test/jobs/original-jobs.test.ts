import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { PartitionReader } from '../../src/delivery/reading/partition-reader.js'
import { findOriginals } from '../../src/jobs/original-jobs.js'
import { LIMITS, SingleReplica } from '../single-replica.js'

const TIME = 1_700_000_000_000

let single: SingleReplica

beforeEach(async () => void (single = await SingleReplica.start({ ...LIMITS, recentBytesMax: 0 })))
afterEach(() => single.destroy())

test('scattered originals do not cost a page each', async () => {
  const leader = single.replica.leader()
  const offsets = Array.from({ length: 100 }, (_, i) => 2 * i + 1)
  const recordAt = (offset: number) => ({
    timestamp: TIME + offset,
    key: null,
    value: Buffer.from('a'),
    headers: [],
  })
  await Promise.all(
    offsets.map((offset) =>
      leader.appends.produce(encodeRecordBatch({ records: [offset - 1, offset].map(recordAt) })),
    ),
  )
  await single.flushed()
  const { batches } = single.stores
  const readBatches = jest.fn((groupId: number, offset: number) => batches.read(groupId, offset, 0))
  const reader = new PartitionReader({
    ...batches,
    readBatches,
    offsetAtTime: () => Promise.resolve(undefined),
  })
  const found = await findOriginals(leader, reader, {
    jobs: offsets.map((offset) => ({ offset })),
    waitMs: 0,
  })
  expect(found.map(({ job }) => job.timestamp)).toEqual(offsets.map((offset) => TIME + offset))
  expect(readBatches).toHaveBeenCalledTimes(4)
})
