/**
 * Uses the reference decoder compiled to WebAssembly, which runs on the event loop. It decodes in one pass into a buffer
 * of fixed size. Unlike the streaming decoder of `node:zlib`, it therefore never allocates the window that a frame declares.
 */
import type * as Zstd from '@bokuweb/zstd-wasm'
import { corruptData, DecompressedTooLarge } from './output.js'

/**
 * An empty frame that declares no content size. The library allocates whatever size the first frame declares, and
 * uses the caller's limit only if there is none. With this frame in front, the limit always applies.
 */
const EMPTY_FRAME = Buffer.from('28b52ffd0000010000', 'hex')

/** `ZSTD_error_dstSize_tooSmall`, which the library reports only in the text of its error. */
const OUTPUT_FULL = /code -70$/

const MAGIC = 0xfd2fb528
/** The magic number of a skippable frame, without its last four bits. */
const SKIPPABLE_MAGIC = 0x184d2a5
const FLAG_SINGLE_SEGMENT = 0x20
const FLAG_CHECKSUM = 0x04
const DICTIONARY_ID_BYTES = [0, 1, 2, 4]
const BLOCK_HEADER_BYTES = 3
const BLOCK_TYPE_RLE = 1

let library: Promise<typeof Zstd> | undefined

export async function decompressZstd(
  bytes: Uint8Array,
  bytesMax: number,
  countBlock: () => void,
): Promise<Uint8Array> {
  const { decompress } = await (library ??= loadLibrary())
  try {
    const frames = Buffer.concat([EMPTY_FRAME, bytes])
    for (let at = EMPTY_FRAME.length; at < frames.length;) at = skipFrame(frames, at, countBlock)
    return decompress(frames, { defaultHeapSize: bytesMax })
  } catch (error) {
    if (error instanceof DecompressedTooLarge) throw error
    if (OUTPUT_FULL.test(String(error))) throw new DecompressedTooLarge(bytesMax)
    throw corruptData('zstd', error)
  }
}

/** Counts the blocks of the frame at `start` (RFC 8878, section 3.1), and returns its end. @throws RangeError */
function skipFrame(frames: Buffer, start: number, countBlock: () => void): number {
  const magic = frames.readUInt32LE(start)
  if (magic >>> 4 === SKIPPABLE_MAGIC) {
    countBlock()
    return start + 8 + frames.readUInt32LE(start + 4)
  }
  if (magic !== MAGIC) throw new RangeError(`No frame starts at byte ${start}.`)
  const flags = frames.readUInt8(start + 4)
  const windowBytes = flags & FLAG_SINGLE_SEGMENT ? 0 : 1
  const contentSizeBytes = flags >> 6 === 0 ? 1 - windowBytes : 1 << (flags >> 6)
  let at = start + 5 + windowBytes + DICTIONARY_ID_BYTES[flags & 3]! + contentSizeBytes
  for (let isLast = false; !isLast;) {
    countBlock()
    const header = frames.readUIntLE(at, BLOCK_HEADER_BYTES)
    isLast = (header & 1) === 1
    at += BLOCK_HEADER_BYTES + (((header >> 1) & 3) === BLOCK_TYPE_RLE ? 1 : header >> 3)
  }
  return flags & FLAG_CHECKSUM ? at + 4 : at
}

async function loadLibrary(): Promise<typeof Zstd> {
  const zstd = await import('@bokuweb/zstd-wasm')
  await zstd.init()
  return zstd
}
