import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import {
  decodeRecords,
  encodeRecordBatch,
  encodeSourceBatch,
  type ScheduleEntry,
  scheduleEntryOf,
  scheduleRecord,
  sourcePositionOf,
  withoutBatchHeaders,
} from '../src/index.js'

const text = fc.string({ unit: 'binary' })
const bytes = fc.uint8Array()
const hex = (value: Uint8Array | null) => value && Buffer.from(value).toString('hex')

test('a scheduled message survives its log record', async () => {
  const message = fc.record({
    dueAt: fc.maxSafeNat(),
    name: fc.option(text, { nil: undefined }),
    key: fc.option(bytes),
    value: bytes,
    details: fc.record(
      { partition: fc.nat(), headers: fc.dictionary(text, text, { noNullPrototype: true }) },
      { requiredKeys: [], noNullPrototype: true },
    ),
  })
  await fc.assert(
    fc.property(message, (given) => {
      const batch = encodeRecordBatch({ records: [scheduleRecord({ kind: 'add', message: given }, 0)] })
      const { message: read } = scheduleEntryOf(decodeRecords(batch)[0]!) as { message: typeof given }
      expect({ ...read, key: hex(read.key), value: hex(read.value) }).toEqual({
        ...given,
        key: hex(given.key),
        value: hex(given.value),
      })
    }),
    { seed: 31 },
  )
})

test('a source position survives its batch, and consumers do not see it', async () => {
  await fc.assert(
    fc.property(fc.record({ id: text, position: fc.maxSafeNat(), token: text }), (source) => {
      const batch = encodeSourceBatch([{ timestamp: 1, key: null, value: null, headers: [] }], source, 1)
      expect(sourcePositionOf(batch)).toEqual(source)
      expect(withoutBatchHeaders(decodeRecords(batch)[0]!).headers).toEqual([])
    }),
    { seed: 31 },
  )
})

test.each(['', 'null', '["a",1.5,"t"]', '[1,1,"t"]'])('the source header %j is corrupt', (json) => {
  const headers = [{ key: 'sluice.source', value: Buffer.from(json) }]
  expect(() =>
    sourcePositionOf(encodeRecordBatch({ records: [{ timestamp: 1, key: null, value: null, headers }] })),
  ).toThrow('source position is malformed')
})

test.each<[ScheduleEntry, string]>([
  [{ kind: 'cancel', name: 'd1' }, '{"cancel":"d1"}'],
  [{ kind: 'remove', key: [1_700_000_000_000, 7] }, '{"remove":[1700000000000,7]}'],
])('the entry %j keeps its bytes', (entry, json) => {
  const headers = [{ key: 'sluice.schedule', value: Buffer.from(json) }]
  const record = { timestamp: 1, key: null, value: null, headers }
  expect([scheduleRecord(entry, 1), scheduleEntryOf(record)]).toEqual([record, entry])
})
