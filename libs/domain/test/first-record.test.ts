import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { ByteReader } from '../src/byte-reader.js'
import { batchHeader, floatHeaderAt, readCommonHeaders } from '../src/first-record.js'
import { decodeRecords } from '../src/record-batch.js'
import { encodeRecordBatch } from '../src/record-encoder.js'

const NAMES = [
  'sluice.runs',
  'sluice.appended',
  'sluice.epoch',
  'sluice.parts',
  'Sluice.runs',
  '',
  'n'.repeat(70),
]

test('header lookups agree with the decoded record, also for repeated names and odd values', () => {
  const random = new SeededRandom(1)
  const field = (): Uint8Array | null => {
    const length = [0, 8, 8, 63, 64, 1100][random.below(7)]
    return length === undefined ? null : new Uint8Array(length).fill(random.below(256))
  }
  for (let round = 0; round < 300; round++) {
    const headers = Array.from({ length: random.below(8) }, () => ({
      key: NAMES[random.below(NAMES.length)]!,
      value: field(),
    }))
    const batch = encodeRecordBatch({ records: [{ timestamp: 1, key: field(), value: field(), headers }] })
    const decoded = decodeRecords(batch)[0]!.headers
    const [packedEntries, ...floats] = NAMES.map(
      (name) => decoded.find(({ key }) => key === name)?.value ?? null,
    )
    const [appendTimeAt, logEpochAt] = floats.map((value) =>
      value?.length === 8 ? value.byteOffset - batch.byteOffset : undefined,
    )
    expect(readCommonHeaders(batch)).toEqual({ packedEntries, appendTimeAt, logEpochAt })
    expect(batchHeader(batch, 'sluice.runs')).toEqual(packedEntries)
    expect(floatHeaderAt(batch, 'sluice.epoch')).toBe(logEpochAt)
  }
})

test.each([[[]], [[2]], [[4, 0]], [[3, 0, 0]], [[0x80]], [[0x80, 1, 0]]])(
  'the malformed field %j is not skipped',
  (bytes: number[]) => {
    const reader = new ByteReader(Uint8Array.of(...bytes, 0, 0), 0, bytes.length)
    expect(() => reader.skipField()).toThrow('corrupt record batch')
  },
)
