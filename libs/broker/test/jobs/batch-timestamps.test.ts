import { expect, test } from '@jest/globals'
import { encodeSparseBatch } from '@sluice/domain'
import { timestampIn } from '../../src/delivery/reading/batch-timestamps.js'

test('each message of a compacted batch has its own timestamp, and a gap has none', () => {
  const timestamps = [undefined, 70, 70, undefined, 70, 50, 90, 90, undefined]
  const records = timestamps.flatMap((timestamp, delta) =>
    timestamp === undefined ? [] : { delta, record: { timestamp, key: null, value: null, headers: [] } },
  )
  const batch = encodeSparseBatch({ records, offsetCount: timestamps.length, maxTimestamp: 90 })
  expect(timestamps.map((_, delta) => timestampIn(batch, delta))).toEqual(timestamps)
})
