import { afterEach, expect, test } from '@jest/globals'
import { encodeRecordBatch, stampBatch, toOffset } from '@sluice/domain'
import { BatchOutlines, OUTLINE_BYTES_MAX } from '../../src/replica/batch-outlines.js'

const [outlines, others] = [new BatchOutlines(), new BatchOutlines()]

afterEach(() => [outlines, others].forEach((one) => one.removeBefore(Infinity)))

function batchAt(offset: number, count: number, valueBytes = 10_000): Uint8Array {
  const record = { timestamp: 1, key: null, value: new Uint8Array(valueBytes), headers: [] }
  const batch = encodeRecordBatch({ records: Array.from({ length: count }, () => record) })
  stampBatch(batch, toOffset(offset), 1)
  return batch
}

const basesAt = (...offsets: number[]) => offsets.map((offset) => outlines.at(offset)?.baseOffset)

test('a batch replaces the outlines that it overlaps, and a small one gets none', () => {
  for (const offset of [6, 0, 2, 4]) outlines.add(batchAt(offset, 2))
  outlines.add(batchAt(2, 4))
  expect(basesAt(1, 2, 5, 6, 8)).toEqual([0, 2, 2, 6, undefined])
  outlines.add(batchAt(2, 4, 1))
  expect(basesAt(1, 2, 5, 6)).toEqual([0, undefined, undefined, 6])
  outlines.removeBefore(7)
  expect(basesAt(1, 7)).toEqual([undefined, 6])
})

test('the oldest outlines of any partition make room for a new one', () => {
  const batch = batchAt(0, 1)
  const countMax = Math.floor(OUTLINE_BYTES_MAX / outlines.add(batch)!.sizeBytes)
  outlines.add(batchAt(1, 1))
  for (let offset = 0; offset < countMax - 1; offset++) {
    stampBatch(batch, toOffset(offset), 1)
    others.add(batch)
  }
  expect(basesAt(0, 1)).toEqual([undefined, 1])
  expect(others.at(0)).toBeDefined()
})
