import { expect, test } from '@jest/globals'
import {
  appendTimeOf,
  decodeRecords,
  encodeSparseBatch,
  isSparse,
  offsetsIn,
  readBatchHeader,
  readDedupEntries,
  recordPositions,
  sliceBatch,
  stampBatch,
  toOffset,
  verifyRecordBatch,
} from '@sluice/domain'
import * as fc from 'fast-check'

const BASE = 1000

/** Builds a batch with records at these offset deltas only. */
function sparse(places: readonly number[], offsetCount: number): Uint8Array {
  const records = places.map((delta) => ({
    delta,
    record: {
      timestamp: 5000 + delta,
      key: Buffer.from('k'),
      value: Buffer.from(String(delta)),
      headers: [],
    },
  }))
  const bytes = encodeSparseBatch({ records, offsetCount, maxTimestamp: 7 })
  stampBatch(bytes, toOffset(BASE), 3)
  return bytes
}

const batchArbitrary = fc
  .integer({ min: 1, max: 40 })
  .chain((offsetCount) =>
    fc
      .uniqueArray(fc.nat({ max: offsetCount - 1 }))
      .map((places) => ({ places: places.toSorted((a, b) => a - b), offsetCount })),
  )

test('the messages of a batch that was compacted keep their offsets, from wherever it is read', async () => {
  await fc.assert(
    fc.property(
      batchArbitrary,
      fc.nat({ max: 45 }),
      fc.integer({ min: 1, max: 45 }),
      ({ places, offsetCount }, from, count) => {
        const bytes = sparse(places, offsetCount)
        const header = verifyRecordBatch(bytes)
        expect([header.recordCount, header.lastOffsetDelta]).toEqual([places.length, offsetCount - 1])
        expect(isSparse(header)).toBe(places.length < offsetCount)
        const offsetsOf = (batch: Uint8Array, ...bounds: [from?: number, count?: number]) =>
          decodeRecords(batch, bounds[0] === undefined ? undefined : toOffset(bounds[0]), bounds[1]).map(
            ({ offset }) => offset - BASE,
          )
        expect(offsetsOf(bytes)).toEqual(places)
        const wanted = places.filter((place) => place >= from && place < from + count)
        expect(offsetsOf(bytes, BASE + from, count)).toEqual(wanted)
        if (isSparse(header)) expect(recordPositions(bytes).offsetDeltas).toEqual(places)
        const there = wanted.map((place) => BASE + place)
        expect(offsetsIn(bytes, BASE + from, BASE + from + count)).toEqual(there)
        if (from + count > offsetCount) return
        const slice = sliceBatch(bytes, BASE + from, count)
        expect(verifyRecordBatch(slice)).toMatchObject({
          baseOffset: BASE + from,
          lastOffsetDelta: count - 1,
        })
        expect(offsetsOf(slice)).toEqual(wanted)
      },
    ),
  )
})

test('an empty compacted batch is only a header with its offsets', () => {
  const bytes = sparse([], 500)
  expect(bytes).toHaveLength(61)
  expect(readBatchHeader(bytes)).toMatchObject({ baseOffset: BASE, lastOffsetDelta: 499, maxTimestamp: 7 })
  expect([appendTimeOf(bytes), readDedupEntries(bytes)]).toEqual([undefined, []])
})
