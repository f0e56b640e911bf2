import { CRC_TABLE, crc32c } from './crc32c.js'
import { recordPositions } from './record-positions.js'

/** Up to this key length, hashing in JavaScript is faster than a call into native code. */
const SHORT_KEY_BYTES = 64

/**
 * Returns the CRC-32C of each record's key, indexed by the record's offset relative to the batch's base offset. An offset
 * without a record or without a key has `undefined`. Different keys can collide, though rarely. Partitions persist
 * these hashes, so the hash function must not change.
 * @throws BrokerError CORRUPT_BATCH
 */
export function keyHashes(batch: Uint8Array): readonly (number | undefined)[] {
  const { keyStarts, keyLengths, offsetDeltas } = recordPositions(batch)
  const hashes: (number | undefined)[] = []
  for (let i = 0; i < keyLengths.length; i++) {
    const start = keyStarts[i]!
    const length = keyLengths[i]!
    hashes[offsetDeltas?.[i] ?? i] = length < 0 ? undefined : hashOf(batch, start, start + length)
  }
  return hashes
}

function hashOf(bytes: Uint8Array, start: number, end: number): number {
  if (end - start > SHORT_KEY_BYTES) return crc32c(bytes.subarray(start, end))
  let crc = -1
  for (let at = start; at < end; at++) crc = (crc >>> 8) ^ CRC_TABLE[(crc ^ bytes[at]!) & 0xff]!
  return ~crc >>> 0
}
