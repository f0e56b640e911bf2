import { randomInt } from 'node:crypto'

const FINAL_BINARY = 0x82
const MASKED = 0x80
const LENGTH_16 = 126
const LENGTH_64 = 127

const maskWord = new Int32Array(1)
const mask = new Uint8Array(maskWord.buffer)

/**
 * Masks the payload of a binary WebSocket message in place, and returns its header (RFC 6455 §5.2). `ws` would copy it
 * and mask one byte at a time, because its native addon cannot be part of the bundled client.
 * @param payload must start at a multiple of four bytes, as every new buffer does
 */
export function maskMessage(payload: Buffer): Buffer {
  const { length } = payload
  const key = (maskWord[0] = randomInt(2 ** 32) | 0)
  const words = new Int32Array(payload.buffer, payload.byteOffset, length >>> 2)
  xorWords(words, key)
  for (let at = words.byteLength; at < length; at++) payload[at]! ^= mask[at & 3]!

  const lengthBytes = length < LENGTH_16 ? 0 : length < 2 ** 16 ? 2 : 8
  const header = Buffer.allocUnsafe(2 + lengthBytes + mask.length)
  header[0] = FINAL_BINARY
  header[1] = MASKED | (lengthBytes === 0 ? length : lengthBytes === 2 ? LENGTH_16 : LENGTH_64)
  if (lengthBytes === 2) header.writeUInt16BE(length, 2)
  if (lengthBytes === 8) header.writeBigUInt64BE(BigInt(length), 2)
  header.set(mask, 2 + lengthBytes)
  return header
}

function xorWords(words: Int32Array, key: number): void {
  for (let i = 0, count = words.length; i < count; i++) words[i]! ^= key
}
