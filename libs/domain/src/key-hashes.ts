import { crc32c } from '@node-rs/crc32'
import { recordPositions } from './record-positions.js'

/**
 * Returns a hash of each record's key, or `undefined` for a record without a key. Different keys can collide, though
 * rarely. Partitions persist these hashes, so the hash function must not change.
 * @throws BrokerError CORRUPT_BATCH
 */
export function keyHashes(batch: Uint8Array): readonly (number | undefined)[] {
  const { keyStarts, keyLengths } = recordPositions(batch)
  return keyLengths.map((length, i) => {
    const start = keyStarts[i]!
    return length < 0 ? undefined : crc32c(batch.subarray(start, start + length))
  })
}
