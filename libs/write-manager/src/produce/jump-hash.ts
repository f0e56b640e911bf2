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
