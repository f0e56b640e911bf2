import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import {
  appendTimeOf,
  BrokerError,
  decodeRecords,
  encodeRecordBatch,
  encodeSparseBatch,
  openClientBatch,
  readBatchHeader,
  type RecordData,
  stampAppendTime,
  timeOfBatchBytes,
  toClientBatch,
  toStoredBatch,
  verifyRecordBatch,
} from '../src/index.js'

const NOW = 1_800_000_000_000
const RULES = { messageBytesMax: 10_000, needsKey: false }
const RUNS = { seed: 32, numRuns: 300 }

// The prefix of internal headers also occurs where it has no meaning.
const bytes = fc.option(
  fc.oneof(fc.uint8Array({ maxLength: 200 }), fc.constant(new TextEncoder().encode('sluice.runs'))),
)
const recordsWith = (names: fc.Arbitrary<string>) =>
  fc.array(
    fc.record({
      timestamp: fc.integer({ min: -1, max: NOW }),
      key: bytes,
      value: bytes,
      headers: fc.array(fc.record({ key: names, value: bytes }), { maxLength: 4 }),
    }),
    { minLength: 1, maxLength: 8 },
  )
const userNames = fc.constantFrom('', 'a', 'sluice', 'my.sluice.x', 'é')
const store = (batch: Uint8Array, records = openClientBatch(batch).records) =>
  toStoredBatch(batch, records, RULES, NOW)
const hex = (batch: Uint8Array) => Buffer.from(batch).toString('hex')

test('a consumer receives the bytes that the producer sent, except for its id', async () => {
  await fc.assert(
    fc.property(recordsWith(userNames), (records) => {
      const stored = store(encodeRecordBatch({ records, producerId: 5n, producerEpoch: 1, baseSequence: 9 }))
      stampAppendTime(stored, NOW + 1)
      expect([verifyRecordBatch(stored), appendTimeOf(stored)]).toMatchObject([
        { producerId: 5n, baseSequence: 9 },
        NOW + 1,
      ])
      expect(hex(toClientBatch(stored))).toBe(hex(encodeRecordBatch({ records })))
    }),
    RUNS,
  )
})

test('a batch without a producer id keeps its epoch and sequence number', () => {
  const records = [{ timestamp: NOW, key: null, value: null, headers: [] }]
  const sent = encodeRecordBatch({ records, producerId: -1n, producerEpoch: 0, baseSequence: 0 })
  expect(hex(toClientBatch(store(sent)))).toBe(hex(sent))
})

test('internal headers are removed from every record, also of a compacted batch', async () => {
  const sparse = (records: readonly RecordData[]) =>
    encodeSparseBatch({
      records: records.map((record, i) => ({ delta: 2 * i, record })),
      offsetCount: 20,
      maxTimestamp: NOW,
    })
  await fc.assert(
    fc.property(recordsWith(fc.oneof(userNames, fc.constant('sluice.origin'))), (records) => {
      const visible = records.map((one) => ({
        ...one,
        headers: one.headers.filter(({ key }) => key !== 'sluice.origin'),
      }))
      expect(hex(toClientBatch(sparse(records)))).toBe(hex(sparse(visible)))
    }),
    RUNS,
  )
  expect(hex(toClientBatch(sparse([])))).toBe(hex(sparse([])))
})

test('damaged records are rejected with a typed error, or remain readable', async () => {
  await fc.assert(
    fc.property(recordsWith(userNames), fc.nat(), fc.nat(255), (records, place, byte) => {
      const batch = encodeRecordBatch({ records })
      const plain = openClientBatch(batch).records
      let stored: Uint8Array
      try {
        stored = store(batch, plain.with(place % plain.length, byte))
        verifyRecordBatch(stored)
      } catch (error) {
        expect(error).toBeInstanceOf(BrokerError)
        return
      }
      expect(decodeRecords(toClientBatch(stored))).toHaveLength(records.length)
    }),
    { ...RUNS, numRuns: 1000 },
  )
})

test('a batch without a plausible timestamp is indexed under its arrival time', () => {
  const stored = store(
    encodeRecordBatch({ records: [{ timestamp: -1, key: null, value: null, headers: [] }] }),
  )
  expect(timeOfBatchBytes(readBatchHeader(stored), stored)).toBe(NOW)
})

test('a header name that is not UTF-8 is rejected, and so are too many headers', () => {
  const withHeaders = (count: number) =>
    encodeRecordBatch({
      records: [
        {
          timestamp: NOW,
          key: null,
          value: null,
          headers: Array.from({ length: count }, () => ({ key: count === 1 ? 'a' : '', value: null })),
        },
      ],
    })
  const batch = withHeaders(1)
  expect(() => store(batch, openClientBatch(batch).records.with(-2, 0xff))).toThrow('UTF-8')
  expect(() => store(withHeaders(500_000))).toThrow('at most 500000 records and headers')
})

test('a byte-order mark does not turn a header into an internal one', () => {
  const headers = [{ key: '\uFEFFsluice.origin', value: null }]
  const stored = store(encodeRecordBatch({ records: [{ timestamp: NOW, key: null, value: null, headers }] }))
  expect(decodeRecords(stored)[0]!.headers[0]).toEqual(headers[0])
})

test.each(['sluice.priority', 'sluice.retry'])('a Kafka producer cannot set the header %s', (key) => {
  const headers = [{ key, value: Buffer.from('1') }]
  const batch = encodeRecordBatch({ records: [{ timestamp: NOW, key: null, value: null, headers }] })
  expect(() => store(batch)).toThrow('are reserved')
})
