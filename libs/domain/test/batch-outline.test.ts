import { describe, expect, test } from '@jest/globals'
import {
  appendTimeOf,
  BatchOutline,
  decodeRecords,
  encodeRecordBatch,
  logAppendTimeOf,
  logEpochOf,
  readSpans,
  sliceBatch,
  stampAppendTime,
  stampBatch,
  toLogAppendTime,
  toOffset,
  verifyRecordBatch,
  withAppendTime,
  withoutBatchHeaders,
} from '@sluice/domain'

const NOW = 1_700_000_000_000

function batchOf(timestamp = NOW): Uint8Array {
  const records = Array.from({ length: 8 }, (_, i) => ({
    timestamp: timestamp + 100 * i,
    key: i % 2 === 0 ? null : Buffer.from(`key ${i}`),
    value: Buffer.from(`value ${i}`.repeat(i + 1)),
    headers: i % 3 === 0 ? [] : [{ key: 'tenant', value: Buffer.from(String(i)) }],
  }))
  const batch = encodeRecordBatch({ records: withAppendTime(records) })
  stampAppendTime(batch, NOW + 5, 77)
  stampBatch(batch, toOffset(40), 3)
  return batch
}

const messagesOf = (batch: Uint8Array) =>
  decodeRecords(new Uint8Array(batch)).map((record) => withoutBatchHeaders(record))

describe.each([
  ['a batch', batchOf()],
  ['a batch with append times as timestamps', toLogAppendTime(batchOf(), NOW + 5)],
  ['a compacted batch', sliceBatch(batchOf(), 40, 8, [41, 42, 45, 47])],
])('an excerpt of %s', (_name, batch) => {
  const outline = BatchOutline.of(batch)!

  test('has exactly the chosen messages, and what describes their batch', () => {
    for (let bits = 1; bits < 256; bits++) {
      const offsets = [40, 41, 42, 43, 44, 45, 46, 47].filter((_, i) => (bits >> i) & 1)
      const excerpt = outline.excerptOf(offsets, readSpans(batch, outline.spansOf(offsets)))!
      expect(verifyRecordBatch(excerpt)).toMatchObject({ baseOffset: 40, lastOffsetDelta: 7, leaderEpoch: 3 })
      const expected = messagesOf(batch).filter(({ offset }) => offsets.includes(offset))
      expect(messagesOf(excerpt)).toEqual(expected)
      for (const read of expected.length === 0 ? [] : [appendTimeOf, logAppendTimeOf, logEpochOf])
        expect(read(excerpt)).toBe(read(batch))
    }
  })

  test('is not built from bytes with any flipped bit, or of another length', () => {
    const offsets = [41, 45, 47]
    const read = readSpans(batch, outline.spansOf(offsets))
    for (let bit = 0; bit < 8 * read.length; bit++) {
      const flipped = Buffer.from(read)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      expect(outline.excerptOf(offsets, flipped)).toBeUndefined()
    }
    for (const other of [read.subarray(0, -1), Buffer.concat([read, Buffer.alloc(1)])])
      expect(outline.excerptOf(offsets, other)).toBeUndefined()
  })
})

test('an excerpt is not built from another batch, even if its records have the same bytes', () => {
  const outline = BatchOutline.of(batchOf())!
  expect(outline.excerptOf([45], readSpans(batchOf(NOW + 1), outline.spansOf([45])))).toBeUndefined()
})

test('a damaged batch gets no outline', () => {
  const batch = batchOf()
  batch[batch.length - 1]! ^= 1
  expect(BatchOutline.of(batch)).toBeUndefined()
})
