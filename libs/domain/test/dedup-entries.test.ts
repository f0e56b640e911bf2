import { expect, test } from '@jest/globals'
import {
  decodeRecords,
  decodeDedupEntries,
  encodeRecordBatch,
  type DedupEntry,
  packedDedupEntries,
  readDedupEntries,
  type RecordData,
  verifyRecordBatch,
  withDedupEntries,
} from '@sluice/domain'
import { thrownErrors } from '@sluice/foundation/testing'
import * as fc from 'fast-check'

const record = (value: string): RecordData => ({
  timestamp: 1000,
  key: Buffer.from('k'),
  value: Buffer.from(value),
  headers: [{ key: 'h', value: Buffer.from(value) }],
})
const id = (n: number): string => n.toString(16).padStart(32, '0')

test('dedup entries keep a batch valid and its records unchanged', () => {
  const records = ['a', 'b', 'c'].map(record)
  const entries: DedupEntry[] = [
    { id: id(1), at: 5, first: 0, count: 2 },
    { id: id(2), at: 6, first: 2, count: 1 },
  ]
  const batch = encodeRecordBatch({ records: withDedupEntries(records, entries) })
  verifyRecordBatch(batch)
  expect(readDedupEntries(batch)).toEqual(entries)
  const [first, ...others] = decodeRecords(batch)
  expect(first!.headers[0]).toMatchObject({ key: 'h' })
  expect(others.map(({ headers }) => headers.length)).toEqual([1, 1])
  expect(readDedupEntries(encodeRecordBatch({ records: withDedupEntries(records, []) }))).toEqual([])
})

test('dedup entries that are damaged, or not within the records, are a typed error', async () => {
  const entries = [{ id: id(1), at: 5, first: 1, count: 2 }]
  const packed = packedDedupEntries(encodeRecordBatch({ records: withDedupEntries([record('a')], entries) }))!
  expect(() => decodeDedupEntries(packed, 1)).toThrow('invalid record range')
  expect(decodeDedupEntries(packed, 3)).toEqual(entries)
  const noise = await fc.sample(fc.uint8Array({ maxLength: 80, size: 'max' }), { seed: 1, numRuns: 100 })
  const errors = thrownErrors(noise, (bytes) => decodeDedupEntries(bytes, 10))
  expect(errors.length).toBeGreaterThan(noise.length / 2)
  for (const error of errors) expect(error).toMatchObject({ code: 'CORRUPT_BATCH' })
})
