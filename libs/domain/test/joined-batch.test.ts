import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { batchHeader } from '../src/first-record.js'
import {
  appendTimeAt,
  appendTimeOf,
  BrokerError,
  clockOffsetHeader,
  decodeRecords,
  encodeJoinedBatch,
  encodeRecordBatch,
  joinedBatchFrom,
  joinedPartsOf,
  ORIGIN_HEADER,
  type RecordData,
  sizeBeforeJoining,
  sliceBatch,
  stampAppendTime,
  stampBatch,
  toClientBatch,
  toJoinable,
  toLogAppendTime,
  toOffset,
  verifyRecordBatch,
  withAppendTime,
  withArrivalTime,
  withDedupEntries,
} from '../src/index.js'

const NOW = 1_700_000_000_000
const PLAIN: RecordData = { timestamp: NOW, key: null, value: Buffer.from('v'), headers: [] }
const SEEDS = Array.from({ length: 20 }, (_, seed) => seed)

function appended(records: readonly RecordData[], offset = 0, at = NOW): Uint8Array {
  const batch = encodeRecordBatch({ records: withAppendTime(records) })
  stampAppendTime(batch, at, 77)
  stampBatch(batch, toOffset(offset), 3)
  return batch
}

const published = (...records: RecordData[]): Uint8Array => appended(withArrivalTime(records, NOW))

function randomBatches(random: SeededRandom): Uint8Array[] {
  const field = (): Uint8Array | null =>
    random.below(4) === 0 ? null : Buffer.alloc(random.below(200), random.below(256))
  let end = random.below(2 ** 30)
  return Array.from({ length: 2 + random.below(10) }, () => {
    const records = Array.from({ length: 1 + random.below(3) }, () => ({
      timestamp: NOW - random.below(2 ** 30),
      key: field(),
      value: field(),
      headers: [{ key: 'größe', value: field() }, clockOffsetHeader(5)].slice(random.below(3)),
    }))
    end += records.length
    return appended(
      withArrivalTime(records, NOW + random.below(9999)),
      end - records.length,
      NOW + random.below(9999),
    )
  })
}

function join(batches: readonly Uint8Array[]): Uint8Array {
  const all = batches.map((batch) => toJoinable(batch)!)
  return encodeJoinedBatch({
    ...all[0]!,
    parts: all.flatMap(({ parts }) => parts),
    records: all.flatMap(({ records }) => records),
  })
}

test.each(SEEDS)('joining preserves every message, with its append time and epochs (seed %i)', (seed) => {
  const batches = randomBatches(new SeededRandom(seed))
  const joined = join(batches)
  const forKafka = batches.flatMap((batch) => decodeRecords(toClientBatch(batch)))
  expect(verifyRecordBatch(joined).recordCount).toBe(forKafka.length)
  expect(decodeRecords(toClientBatch(joined))).toEqual(forKafka)
  for (const batch of batches)
    for (const { offset } of decodeRecords(batch)) {
      expect(sliceBatch(joined, offset, 1)).toEqual(sliceBatch(batch, offset, 1))
      expect(appendTimeAt(joined, offset)).toBe(appendTimeOf(batch))
    }
  expect(sizeBeforeJoining(joined)).toBe(Buffer.concat(batches).length)
  expect(joinedBatchFrom(joined, verifyRecordBatch(batches[1]!).baseOffset)).toEqual(join(batches.slice(1)))
})

test.each(SEEDS)('a damaged list of parts is rejected, or still covers the batch (seed %i)', (seed) => {
  const random = new SeededRandom(seed)
  const intact = join(randomBatches(random))
  const outcomes = Array.from({ length: 100 }, () => {
    const joined = intact.slice()
    const packed = batchHeader(joined, 'sluice.parts')!
    packed[random.below(packed.length)] = random.below(256)
    try {
      return joinedPartsOf(joined)!.at(-1)!.lastOffset
    } catch (error) {
      return error instanceof BrokerError ? error.code : error
    }
  })
  expect(new Set(outcomes)).toEqual(new Set(['CORRUPT_BATCH', decodeRecords(intact).at(-1)!.offset]))
})

test.each<[string, Uint8Array]>([
  ['has no append time', encodeRecordBatch({ records: withArrivalTime([PLAIN], NOW) })],
  ['has LogAppendTime', toLogAppendTime(published(PLAIN), NOW)],
  [
    'holds a dead letter',
    published({ ...PLAIN, headers: [{ key: ORIGIN_HEADER, value: Buffer.from('a.1') }] }),
  ],
  [
    'was redriven',
    appended(withDedupEntries([PLAIN], [{ id: '1'.repeat(32), at: NOW, first: 0, count: 1 }])),
  ],
  ['has a timestamp in seconds', published({ ...PLAIN, timestamp: NOW / 1000 })],
  ['has a future timestamp', published({ ...PLAIN, timestamp: NOW * 2 })],
  ['has a negative timestamp', published(PLAIN, { ...PLAIN, timestamp: -1 })],
  ['is joined already', join([published(PLAIN)])],
])('a batch that %s is not joined', (_, batch) => {
  expect(toJoinable(batch)).toBeUndefined()
})
