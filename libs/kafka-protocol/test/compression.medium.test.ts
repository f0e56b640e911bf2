import { randomBytes } from 'node:crypto'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import { describe, expect, test } from '@jest/globals'
import { decompress, DecompressedTooLarge, ProtocolError } from '../src/index.js'
import { CODECS, COMPRESSED_ORDERS, fixture, ORDERS } from './compressed-samples.js'

const MIB = 2 ** 20
const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(' ', ''), 'hex')
const repeated = (bytes: Buffer, count: number): Buffer => Buffer.alloc(bytes.length * count, bytes)

const XERIAL_HEADER = fixture('xerial.snappy').subarray(0, 16)
const LZ4_HEADER = fixture('independent-blocks.lz4').subarray(0, 7)
const LZ4_END = hex('00000000')
const LZ4_HELLO = hex('06000000 50 68656c6c6f')

describe.each(COMPRESSED_ORDERS)('$name', ({ codec, bytes }) => {
  test('decompresses from a view, when the output is exactly at the limit', async () => {
    const view = Uint8Array.from([0xff, ...bytes, 0xff]).subarray(1, -1)
    expect(ORDERS.equals(await decompress(codec, view, ORDERS.length))).toBe(true)
  })

  test('is too large when the limit is one byte lower', async () => {
    await expect(decompress(codec, bytes, ORDERS.length - 1)).rejects.toThrow(DecompressedTooLarge)
  })

  test('is corrupt when it is truncated or empty', async () => {
    for (const length of [0, 3, 12, bytes.length >> 1, bytes.length - 1])
      await expect(decompress(codec, bytes.subarray(0, length), MIB)).rejects.toThrow(ProtocolError)
  })

  test('keeps its output intact while later calls run', async () => {
    const first = await decompress(codec, bytes, MIB)
    await decompress(codec, bytes.subarray(0, -9), 64 * MIB).catch(() => undefined)
    const others = await Promise.all([decompress(codec, bytes, MIB), decompress(codec, bytes, MIB)])
    expect([first, ...others].map((output) => ORDERS.equals(output))).toEqual([true, true, true])
  })
})

test.each([
  ['snappy', CODECS.snappy, hex('05 10 68656c6c6f')],
  ['lz4', CODECS.lz4, Buffer.concat([LZ4_HEADER, LZ4_HELLO, LZ4_END])],
  [
    'lz4 with an uncompressed block',
    CODECS.lz4,
    Buffer.concat([LZ4_HEADER, hex('05000080 68656c6c6f'), LZ4_END]),
  ],
  [
    'lz4 with a content size',
    CODECS.lz4,
    hex('04224d186c4005000000000000002c0500008068656c6c6f00000000f97700fb'),
  ],
  ['zstd with a window of 1 GiB', CODECS.zstd, hex('28b52ffd 00a0 290000 68656c6c6f')],
  ['zstd with a window of 2 TiB', CODECS.zstd, hex('28b52ffd 00f8 290000 68656c6c6f')],
  ['zstd after a skippable frame', CODECS.zstd, hex('502a4d18 01000000 00  28b52ffd 2005 290000 68656c6c6f')],
  ['zstd in two frames', CODECS.zstd, hex('28b52ffd 2002 110000 6865  28b52ffd 2003 190000 6c6c6f')],
])('a short text in %s decompresses', async (_, codec, bytes) => {
  expect(Buffer.from(await decompress(codec, bytes, 5)).toString()).toBe('hello')
})

test('zstd finds a match at the start of a frame that is as large as the limit, and leaves its input unchanged', async () => {
  const repeat = randomBytes(1024)
  const plain = Buffer.concat([repeat, Buffer.alloc(MIB), repeat])
  const params = { [constants.ZSTD_c_windowLog]: 21, [constants.ZSTD_c_contentSizeFlag]: 0 }
  const bytes = zstdCompressSync(plain, { params })
  expect(bytes.length).toBeLessThan(2 * repeat.length)
  const windowOf128MiB = 0x88
  bytes[5] = windowOf128MiB
  expect(plain.equals(await decompress(CODECS.zstd, bytes, plain.length))).toBe(true)
  expect(bytes[5]).toBe(windowOf128MiB)
})

test('zstd continues after a frame that ends with a chunk of the output', async () => {
  const parts = [Buffer.alloc(constants.Z_DEFAULT_CHUNK, 'a'), Buffer.from('b')]
  const frames = Buffer.concat(parts.map((part) => zstdCompressSync(part)))
  expect(Buffer.concat(parts).equals(await decompress(CODECS.zstd, frames, MIB))).toBe(true)
})

test.each([
  ['gzip that expands to 1 GiB', CODECS.gzip, repeated(gzipSync(Buffer.alloc(MIB)), 1024)],
  ['zstd with 20,000 empty blocks', CODECS.zstd, hex(`28b52ffd 0058 ${'000000'.repeat(20_000)} 010000`)],
  ['zstd with 20,000 empty frames', CODECS.zstd, repeated(hex('28b52ffd 0058 010000'), 20_000)],
  ['zstd with 20,000 skippable frames', CODECS.zstd, repeated(hex('502a4d18 00000000'), 20_000)],
  [
    'lz4 with 20,000 tiny blocks',
    CODECS.lz4,
    Buffer.concat([LZ4_HEADER, repeated(LZ4_HELLO, 20_000), LZ4_END]),
  ],
  ['snappy that declares 4 GiB', CODECS.snappy, hex('ffffffff0f 00 61')],
  [
    'snappy blocks that declare 1 MiB each',
    CODECS.snappy,
    Buffer.concat([XERIAL_HEADER, repeated(hex('00000005 808040 00 61'), 1024)]),
  ],
  [
    'lz4 that expands to 1 GiB',
    CODECS.lz4,
    Buffer.concat([
      LZ4_HEADER,
      repeated(hex(`0b010000 1f 61 0100 ${'ff'.repeat(256)} 00 50 6161616161`), 16_384),
      LZ4_END,
    ]),
  ],
  [
    'zstd that expands to 4 GiB',
    CODECS.zstd,
    Buffer.concat([hex('28b52ffd 0058'), repeated(hex('020010 61'), 32_768), hex('010000')]),
  ],
  [
    'zstd that declares 1 GiB and expands to it',
    CODECS.zstd,
    Buffer.concat([hex('28b52ffd a0 00000040'), repeated(hex('020010 61'), 8192), hex('010000')]),
  ],
])('%s is rejected without being expanded', async (_, codec, bomb) => {
  const peakKiBBefore = process.resourceUsage().maxRSS
  await expect(decompress(codec, bomb, 8 * MIB)).rejects.toThrow(DecompressedTooLarge)
  expect((process.resourceUsage().maxRSS - peakKiBBefore) * 1024).toBeLessThan(128 * MIB)
})

test.each([
  ['an unknown codec', 5, hex('00')],
  ['snappy that is shorter than it declares', CODECS.snappy, hex('06 10 68656c6c6f')],
  ['snappy that is longer than it declares', CODECS.snappy, hex('04 10 68656c6c6f')],
  ['a snappy block of negative size', CODECS.snappy, Buffer.concat([XERIAL_HEADER, hex('fffffffc')])],
  [
    'thousands of empty snappy blocks',
    CODECS.snappy,
    Buffer.concat([XERIAL_HEADER, repeated(hex('00000001 00'), 5000)]),
  ],
  [
    'lz4 with a wrong checksum',
    CODECS.lz4,
    Buffer.concat([fixture('linked-blocks-with-checksums.lz4').subarray(0, -4), LZ4_END]),
  ],
  [
    'lz4 with a match before its start',
    CODECS.lz4,
    Buffer.concat([LZ4_HEADER, hex('06000000 10 61 0900 10 61'), LZ4_END]),
  ],
  ['lz4 with bytes after the frame', CODECS.lz4, Buffer.concat([LZ4_HEADER, LZ4_HELLO, LZ4_END, LZ4_HEADER])],
  [
    'lz4 with data after an empty block',
    CODECS.lz4,
    Buffer.concat([LZ4_HEADER, hex('00000080'), LZ4_HELLO, LZ4_END]),
  ],
  ['zstd with bytes after the frame', CODECS.zstd, hex('28b52ffd 2002 110000 6865 0102030405')],
  [
    'zstd with a truncated second frame',
    CODECS.zstd,
    hex('28b52ffd 2002 110000 6865  28b52ffd 2003 190000 6c'),
  ],
  [
    'zstd with a truncated skippable frame',
    CODECS.zstd,
    hex('28b52ffd 2002 110000 6865  502a4d18 09000000 00'),
  ],
  [
    'zstd that declares 1 TiB and holds two bytes',
    CODECS.zstd,
    hex('28b52ffd c058 0000000000010000 110000 6865'),
  ],
])('%s is a protocol error', async (_, codec, bytes) => {
  await expect(decompress(codec, bytes, MIB)).rejects.toThrow(ProtocolError)
})
