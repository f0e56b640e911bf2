import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'

export const CODECS = { gzip: 1, snappy: 2, lz4: 3, zstd: 4 }

/** The text that `fixtures/generate.py` compresses. It spans several blocks in every format. */
export const ORDERS = Buffer.from(
  Array.from({ length: 6000 }, (_, index) => `{"order":${index % 97},"state":"paid"}\n`).join(''),
)

export function fixture(name: string): Buffer {
  return readFileSync(new URL(`fixtures/${name}`, import.meta.url))
}

/** {@link ORDERS} as the reference encoder of each format writes it. */
export const COMPRESSED_ORDERS = [
  { name: 'gzip', codec: CODECS.gzip, bytes: gzipSync(ORDERS) },
  ...Object.entries({
    'raw.snappy': CODECS.snappy,
    'xerial.snappy': CODECS.snappy,
    'independent-blocks.lz4': CODECS.lz4,
    'linked-blocks-with-checksums.lz4': CODECS.lz4,
    'declared-size.zst': CODECS.zstd,
    'window-of-1-gib.zst': CODECS.zstd,
  }).map(([name, codec]) => ({ name, codec, bytes: fixture(name) })),
]
