import { expect, test } from '@jest/globals'
import { crc32c } from '@node-rs/crc32'
import { encodeSparseBatch, keyHashes } from '@sluice/domain'
import * as fc from 'fast-check'

/** For each offset of a batch: a key, `null` for a record without a key, or `undefined` for a compacted record. */
const keysArbitrary = fc.array(
  fc.oneof(fc.uint8Array({ maxLength: 130, size: 'max' }), fc.constant(null), fc.constant(undefined)),
  { minLength: 1, maxLength: 20 },
)

test('the hash at each offset is the CRC-32C of the key at that offset, for short and long keys', async () => {
  await fc.assert(
    fc.property(keysArbitrary, (keys) => {
      const records = keys.flatMap((key, delta) =>
        key === undefined
          ? []
          : [{ delta, record: { timestamp: 1, key, value: Buffer.from('v'), headers: [] } }],
      )
      const hashes = keyHashes(encodeSparseBatch({ records, offsetCount: keys.length, maxTimestamp: 1 }))
      expect(keys.map((_key, delta) => hashes[delta])).toEqual(
        keys.map((key) => (key instanceof Uint8Array ? crc32c(key) : undefined)),
      )
    }),
    { seed: 28, numRuns: 300 },
  )
})
