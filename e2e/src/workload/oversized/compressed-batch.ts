import { gzipSync } from 'node:zlib'
import { crc32c } from '@node-rs/crc32'

const [LENGTH_AT, CRC_AT, ATTRIBUTES_AT, RECORDS_AT] = [8, 17, 21, 61]
const CODECS = { gzip: { id: 1, compress: gzipSync }, zstd: { id: 4, compress: runLengthZstd } }

/** Compresses the records of a batch. @param copies repeats the compressed data, which makes the batch invalid */
export function compressedBatch(plain: Uint8Array, codec: keyof typeof CODECS, copies = 1): Uint8Array {
  const { id, compress } = CODECS[codec]
  const records = compress(plain.subarray(RECORDS_AT))
  const batch = Buffer.concat([
    plain.subarray(0, RECORDS_AT),
    ...Array.from({ length: copies }, () => records),
  ])
  batch.writeInt32BE(batch.length - LENGTH_AT - 4, LENGTH_AT)
  batch.writeInt16BE(id, ATTRIBUTES_AT)
  batch.writeUInt32BE(crc32c(batch.subarray(ATTRIBUTES_AT)), CRC_AT)
  return batch
}

/** Writes a frame of raw and run-length blocks that does not declare its size (RFC 8878). */
function runLengthZstd(bytes: Uint8Array): Uint8Array {
  const blockBytes = 2048
  const parts: Uint8Array[] = [Buffer.from('28b52ffd0038', 'hex')]
  for (let at = 0; at < bytes.length; at += blockBytes) {
    const block = bytes.subarray(at, at + blockBytes)
    const isRun = Buffer.compare(block.subarray(1), block.subarray(0, -1)) === 0
    const header = Buffer.alloc(3)
    header.writeUIntLE(
      (block.length << 3) | (isRun ? 2 : 0) | (at + blockBytes >= bytes.length ? 1 : 0),
      0,
      3,
    )
    parts.push(header, isRun ? block.subarray(0, 1) : block)
  }
  return Buffer.concat(parts)
}
