/**
 * Node 20 has no zstd, so this uses the reference decoder compiled to WebAssembly, which runs on the event loop.
 * It decodes in one pass into a buffer of fixed size, and therefore never allocates the window that a frame declares.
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

let library: Promise<typeof Zstd> | undefined

export async function decompressZstd(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array> {
  const { decompress } = await (library ??= loadLibrary())
  try {
    return decompress(Buffer.concat([EMPTY_FRAME, bytes]), { defaultHeapSize: bytesMax })
  } catch (error) {
    if (OUTPUT_FULL.test(String(error))) throw new DecompressedTooLarge(bytesMax)
    throw corruptData('zstd', error)
  }
}

async function loadLibrary(): Promise<typeof Zstd> {
  const zstd = await import('@bokuweb/zstd-wasm')
  await zstd.init()
  return zstd
}
