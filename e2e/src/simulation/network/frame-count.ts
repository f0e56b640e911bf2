const LENGTH_BYTES = 4
const HEADER_BYTES = 8

/** Returns the number of RPC frames in one write to a socket. A write of any other protocol counts as one frame. */
export function countFrames(bytes: Buffer): number {
  let [at, count] = [0, 0]
  for (; at + LENGTH_BYTES <= bytes.length; count++) {
    const length = bytes.readUInt32LE(at)
    if (length < HEADER_BYTES) return 1
    at += LENGTH_BYTES + length
  }
  return at === bytes.length ? count : 1
}
