import { type WalFile, writeWhole } from './files.js'

const CHUNK_BYTES = 1024 * 1024
/** Linux sizes a page cache folio by the write that creates it, and each later fsync scans all blocks of the folio. */
const WRITE_BYTES = 256 * 1024

/**
 * Durably fills a new file with zeros. It fsyncs in small steps, because one fsync of a whole segment would delay the
 * log's own fsyncs on the same disk.
 *
 * @param isUnwanted checked between chunks; filling stops when it returns true
 * @returns true if the file has its full size
 */
export async function fillWithZeros(
  file: WalFile,
  sizeBytes: number,
  isUnwanted: () => boolean,
): Promise<boolean> {
  const zeros = new Uint8Array(Math.min(WRITE_BYTES, sizeBytes))
  for (let at = 0; at < sizeBytes; at += zeros.length) {
    if (isUnwanted()) return false
    const end = Math.min(at + zeros.length, sizeBytes)
    await writeWhole(file, zeros.subarray(0, end - at), at)
    if (end % CHUNK_BYTES === 0 || end === sizeBytes) await file.sync()
  }
  return !isUnwanted()
}
