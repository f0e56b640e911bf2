import { invariant } from '@sluice/foundation'

/*
 * Reads and writes the fixed-width numbers of a record batch. Creating a DataView or a BigInt calls into V8's runtime,
 * which costs more than reading a whole batch header. The caller checks the bounds.
 *
 * Integers are big endian, as in Kafka. Floats occur only in Sluice's own headers, and are little endian.
 */
const scratch = new DataView(new ArrayBuffer(8))

export function int16At(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) >> 16) | bytes[at + 1]!
}

export function int32At(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
}

/** The result is exact if it is a safe integer. */
export function int64At(bytes: Uint8Array, at: number): number {
  return int32At(bytes, at) * 2 ** 32 + (int32At(bytes, at + 4) >>> 0)
}

export function float64At(bytes: Uint8Array, at: number): number {
  scratch.setInt32(0, int32At(bytes, at))
  scratch.setInt32(4, int32At(bytes, at + 4))
  return scratch.getFloat64(0, true)
}

export function writeInt16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 8
  bytes[at + 1] = value
}

export function writeInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24
  bytes[at + 1] = value >> 16
  bytes[at + 2] = value >> 8
  bytes[at + 3] = value
}

export function writeInt64(bytes: Uint8Array, at: number, value: number): void {
  invariant(Number.isInteger(value), 'an offset or a timestamp is an integer')
  writeInt32(bytes, at, Math.floor(value / 2 ** 32))
  writeInt32(bytes, at + 4, value | 0)
}

export function writeBigInt64(bytes: Uint8Array, at: number, value: bigint): void {
  scratch.setBigInt64(0, value)
  copyFromScratch(bytes, at)
}

export function writeFloat64(bytes: Uint8Array, at: number, value: number): void {
  scratch.setFloat64(0, value, true)
  copyFromScratch(bytes, at)
}

function copyFromScratch(bytes: Uint8Array, at: number): void {
  writeInt32(bytes, at, scratch.getInt32(0))
  writeInt32(bytes, at + 4, scratch.getInt32(4))
}
