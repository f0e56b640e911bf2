import { ProtocolError } from '../protocol-error.js'
import { decompressGzip } from './gzip.js'
import { decompressLz4 } from './lz4.js'
import { DecompressedTooLarge } from './output.js'
import { decompressSnappy } from './snappy.js'
import { decompressZstd } from './zstd.js'

type Decompressor = (
  bytes: Uint8Array,
  bytesMax: number,
  countBlock: () => void,
) => Uint8Array | Promise<Uint8Array>

/** Even an empty block takes time to decode. Clients write blocks of 16 KiB or more. */
const BLOCKS_MAX = 16_384

/** The codecs by their number in the attributes of a record batch. */
const DECOMPRESSORS = new Map<number, Decompressor>([
  [1, decompressGzip],
  [2, decompressSnappy],
  [3, decompressLz4],
  [4, decompressZstd],
])

/**
 * Decompresses the records of a batch. The libraries of snappy and lz4 are loaded on first use. `bytes` must not
 * change until the promise settles, and concurrent calls may settle in any order. Only gzip uses the thread pool: the
 * other codecs take about a millisecond per MiB, and each thread would keep the memory of its largest outputs.
 *
 * @param codec 1 for gzip, 2 for snappy, 3 for lz4, 4 for zstd
 * @param bytesMax the limit of the output, at least 1
 * @param onBlock called for each block that is read on the event loop
 * @throws DecompressedTooLarge before much more than `bytesMax` is allocated
 * @throws ProtocolError if the codec is unknown or the data is corrupt
 */
export async function decompress(
  codec: number,
  bytes: Uint8Array,
  bytesMax: number,
  onBlock?: () => void,
): Promise<Uint8Array> {
  const decompressor = DECOMPRESSORS.get(codec)
  if (decompressor === undefined)
    throw new ProtocolError(`Compression codec ${codec} is unknown. Use gzip, snappy, lz4 or zstd.`)
  if (bytes.length === 0) throw new ProtocolError('The compressed records are empty.')
  let blockCount = 0
  return decompressor(bytes, bytesMax, () => {
    onBlock?.()
    if (++blockCount > BLOCKS_MAX) throw new DecompressedTooLarge(BLOCKS_MAX, 'blocks')
  })
}
