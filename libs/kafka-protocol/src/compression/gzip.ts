import { promisify } from 'node:util'
import { gunzip } from 'node:zlib'
import { corruptData, DecompressedTooLarge } from './output.js'

const MIB = 1024 * 1024

/** Returns the output size that the last gzip member declares. Output that fits in one chunk is not copied again. */
export function declaredGzipBytes({ buffer, byteOffset, length }: Uint8Array): number {
  return length < 4 ? 0 : new DataView(buffer, byteOffset, length).getUint32(length - 4, true)
}

export async function decompressGzip(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array> {
  try {
    // Each chunk of output is one round trip to the thread pool, and the default chunk has only 16 KiB.
    const chunkSize =
      bytesMax > 2 * MIB ? Math.min(Math.max(declaredGzipBytes(bytes), MIB), bytesMax) : 64 * 1024
    return await promisify(gunzip)(bytes, { maxOutputLength: bytesMax, chunkSize })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE')
      throw new DecompressedTooLarge(bytesMax)
    throw corruptData('gzip', error)
  }
}
