import { BinaryReader, BinaryWriter } from './binary.js'

/** Encodes the response to SEEK (the cursor) or to AWAIT (the end offset). */
export function encodePosition(position: number): Uint8Array {
  return new BinaryWriter(8).natural(position).bytes
}

export function decodePosition(bytes: Uint8Array): number {
  const reader = new BinaryReader(bytes)
  const position = reader.natural()
  reader.end()
  return position
}
