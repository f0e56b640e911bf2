import { expect, test } from '@jest/globals'
import {
  decodeRecords,
  encodeRecordBatch,
  logEpochOf,
  stampBatch,
  toOffset,
  verifyRecordBatch,
  withLogEpoch,
} from '@sluice/domain'
import { withoutErased } from '../../src/delivery/reading/erased-messages.js'

const OFFSETS = [100, 101, 102, 103]

function storedBatch() {
  const records = OFFSETS.map((offset) => ({
    timestamp: offset,
    key: null,
    value: Buffer.from(String(offset)),
    headers: [],
  }))
  const bytes = encodeRecordBatch({ records: withLogEpoch(records, 7) })
  stampBatch(bytes, toOffset(100), 3)
  return { baseOffset: 100, lastOffset: 103, bytes }
}

const erasing = (...offsets: number[]) => ({ erased: offsets })

test.each([[[100]], [[103]], [[99, 100, 102]], [OFFSETS]])(
  'a batch without %j keeps its range and its other messages',
  (offsets) => {
    const { bytes, isErased } = withoutErased([storedBatch()], erasing(...offsets))[0]!
    const kept = OFFSETS.filter((offset) => !offsets.includes(offset))
    expect(verifyRecordBatch(bytes)).toMatchObject({
      baseOffset: 100,
      lastOffsetDelta: 3,
      leaderEpoch: 3,
      maxTimestamp: 103,
    })
    expect(decodeRecords(bytes).map(({ offset, value }) => [offset, Number(Buffer.from(value!))])).toEqual(
      kept.map((offset) => [offset, offset]),
    )
    expect([isErased, logEpochOf(bytes)]).toEqual(kept.length === 0 ? [true, undefined] : [undefined, 7])
  },
)

test('reads share one rewritten batch until more messages are erased', () => {
  const stored = storedBatch()
  const info = erasing(101)
  const [first] = withoutErased([stored], info)
  expect(withoutErased([{ ...stored }], info)[0]!.bytes).toBe(first!.bytes)
  const [later] = withoutErased([stored], erasing(101, 102))
  expect(decodeRecords(later!.bytes).map(({ offset }) => offset)).toEqual([100, 103])
})
