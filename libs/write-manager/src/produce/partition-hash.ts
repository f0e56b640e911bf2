const SEED = 0x9747b28c
const M = 0x5bd1e995

/** Returns Kafka's signed 32-bit murmur2 hash of a key, so that a key maps to the same partition as in Kafka. */
export function murmur2(bytes: Uint8Array): number {
  let h = SEED ^ bytes.length
  const whole = bytes.length & ~3
  for (let i = 0; i < whole; i += 4) {
    let k = bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24)
    k = Math.imul(k, M)
    k = Math.imul(k ^ (k >>> 24), M)
    h = Math.imul(h, M) ^ k
  }
  const rest = bytes.length - whole
  if (rest === 3) h ^= bytes[whole + 2]! << 16
  if (rest >= 2) h ^= bytes[whole + 1]! << 8
  if (rest >= 1) h = Math.imul(h ^ bytes[whole]!, M)
  h = Math.imul(h ^ (h >>> 13), M)
  return h ^ (h >>> 15)
}

/** Index of the partition, from 0, that Kafka's default partitioner chooses for a key. */
export function partitionIndexOfKey(key: Uint8Array, partitionCount: number): number {
  return (murmur2(key) & 0x7fff_ffff) % partitionCount
}

/** Maps an id of 32 hex digits to one of `count` partitions. Adding a partition moves only the ids that map to it. */
export function indexOfId(id: string, count: number): number {
  return jumpHash(Number.parseInt(id.slice(0, 8), 16), count)
}

/**
 * Maps a value to one of `buckets` buckets with jump consistent hashing (Lamping and Veach 2014). Adding a bucket moves
 * only the values that go into the new bucket.
 * @param seed the 32-bit value to map
 */
export function jumpHash(seed: number, buckets: number): number {
  let state = seed >>> 0 || 1
  let bucket = 0
  let next = 0
  while (next < buckets) {
    bucket = next
    // xorshift32 (Marsaglia 2003) never yields 0, so the division below is safe.
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    next = Math.floor((bucket + 1) / ((state >>> 0) / 0x1_0000_0000))
  }
  return bucket
}
