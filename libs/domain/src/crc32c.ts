import { createRequire } from 'node:module'
import type * as Native from '@node-rs/crc32'

/** The Castagnoli polynomial, with its bits reversed. */
const POLYNOMIAL = 0x82f63b78
/** The CRC-32C of each byte value. */
export const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0)
  return crc
})

/** `node:zlib` has no CRC-32C, and JavaScript takes three times as long even with eight bytes per step. */
const native = loadNative()

export const hasNativeCrc: boolean = native !== undefined

/** Falls back to JavaScript, so that the CLI's remote commands work where the native module cannot be loaded. */
export const crc32c: (bytes: Uint8Array) => number = native?.crc32c ?? portableCrc32c

export function portableCrc32c(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) crc = CRC_TABLE[(crc ^ byte) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

function loadNative(): typeof Native | undefined {
  try {
    return createRequire(import.meta.url)('@node-rs/crc32') as typeof Native
  } catch {
    return undefined
  }
}
