/**
 * The decoder of `node:zlib` allocates the window that a frame declares, which is 128 MiB at the highest level, however
 * small the batch is. No match reaches back beyond the start of its frame, so each window is first narrowed to the most
 * output that the frame may have. The format is that of RFC 8878, section 3.1.
 */
import { constants, zstdDecompressSync } from 'node:zlib'
import { corruptData, DecompressedTooLarge } from './output.js'

const MAGIC = 0xfd2fb528
/** The magic number of a skippable frame, without its last four bits. */
const SKIPPABLE_MAGIC = 0x184d2a5
const FLAGS_AT = 4
const FLAG_SINGLE_SEGMENT = 0x20
const FLAG_CHECKSUM = 0x04
const WINDOW_AT = 5
const WINDOW_LOG_MIN = 10
const DICTIONARY_ID_BYTES = [0, 1, 2, 4]
const BLOCK_HEADER_BYTES = 3
const BLOCK_TYPE_RLE = 1
const BLOCK_BYTES_MAX = 128 * 1024

/** A single-segment frame causes the second error, because its window is its declared size. */
const TOO_LARGE_CODES = new Set<unknown>(['ERR_BUFFER_TOO_LARGE', 'ZSTD_error_frameParameter_windowTooLarge'])

export function decompressZstd(bytes: Uint8Array, bytesMax: number, countBlock: () => void): Uint8Array {
  try {
    const frames = Buffer.from(bytes)
    for (let at = 0; at < frames.length;) at = narrowWindow(frames, at, bytesMax, countBlock)
    return zstdDecompressSync(frames, {
      maxOutputLength: bytesMax,
      params: { [constants.ZSTD_d_windowLogMax]: windowLogFor(bytesMax) },
    })
  } catch (error) {
    if (error instanceof DecompressedTooLarge) throw error
    if (TOO_LARGE_CODES.has((error as NodeJS.ErrnoException).code)) throw new DecompressedTooLarge(bytesMax)
    throw corruptData('zstd', error)
  }
}

/** Narrows the window of the frame at `start` in place, counts its blocks, and returns its end. @throws RangeError */
function narrowWindow(frames: Buffer, start: number, bytesMax: number, countBlock: () => void): number {
  const magic = frames.readUInt32LE(start)
  if (magic >>> 4 === SKIPPABLE_MAGIC) {
    countBlock()
    return start + 8 + frames.readUInt32LE(start + 4)
  }
  if (magic !== MAGIC) throw new RangeError(`No frame starts at byte ${start}.`)
  const flags = frames.readUInt8(start + FLAGS_AT)
  const windowBytes = flags & FLAG_SINGLE_SEGMENT ? 0 : 1
  const contentSizeBytes = flags >> 6 === 0 ? 1 - windowBytes : 1 << (flags >> 6)
  let at = start + WINDOW_AT + windowBytes + DICTIONARY_ID_BYTES[flags & 3]! + contentSizeBytes
  let blockCount = 0
  for (let isLast = false; !isLast; blockCount++) {
    countBlock()
    const header = frames.readUIntLE(at, BLOCK_HEADER_BYTES)
    isLast = (header & 1) === 1
    at += BLOCK_HEADER_BYTES + (((header >> 1) & 3) === BLOCK_TYPE_RLE ? 1 : header >> 3)
  }
  if (windowBytes > 0) {
    const windowLog = windowLogFor(Math.min(blockCount * BLOCK_BYTES_MAX, bytesMax))
    // The descriptor has the exponent in its upper five bits, so it grows with the window.
    frames[start + WINDOW_AT] = Math.min(frames[start + WINDOW_AT]!, (windowLog - WINDOW_LOG_MIN) << 3)
  }
  return flags & FLAG_CHECKSUM ? at + 4 : at
}

/** The window also limits the size of a block, so it must have room for the largest one. */
function windowLogFor(outputBytes: number): number {
  return Math.ceil(Math.log2(Math.max(outputBytes, BLOCK_BYTES_MAX)))
}
