import { BinaryReader, BinaryWriter } from './binary.js'

/**
 * Encodes an RPC response that is a single offset: the consumer's new offset for SEEK, or the partition's end offset
 * for AWAIT.
 */
export function encodePosition(position: number): Uint8Array {
  return new BinaryWriter(8).natural(position).bytes
}

export function decodePosition(bytes: Uint8Array): number {
  const reader = new BinaryReader(bytes)
  const position = reader.natural()
  reader.end()
  return position
}
