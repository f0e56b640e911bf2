import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { ByteReader, writeVarlong } from '../src/byte-reader.js'

test('every varint of up to three bytes is read as it was written, whatever follows it', () => {
  const wrong = []
  for (let value = -20_000; value <= 20_000; value++) {
    const bytes = new Uint8Array(4).fill(0xff)
    const size = writeVarlong(bytes, 0, value)
    for (const end of [size, bytes.length]) {
      const reader = new ByteReader(bytes, 0, end)
      if (reader.varint() !== value || reader.position !== size) wrong.push(value)
    }
  }
  expect(wrong).toEqual([])
})

test('a varint is not read past the end', () => {
  expect(() => new ByteReader(Uint8Array.of(0x80, 1), 0, 1).varint()).toThrow(
    'the data ends in the middle of a varint',
  )
})

test('a header name is decoded exactly, whichever names were read before it', () => {
  const random = new SeededRandom(1)
  const alphabet = [0x41, 0x42, 0x61, 0x22, 0xc3, 0xa9, 0xe9]
  for (let i = 0; i < 50_000; i++) {
    const bytes = Buffer.from(
      Array.from({ length: random.below(5) }, () => alphabet[random.below(alphabet.length)]!),
    )
    const name = new ByteReader(bytes, 0, bytes.length).text(bytes.length)
    if (name !== bytes.toString()) throw new Error(`${bytes.toString('hex')} was read as ${name}`)
  }
  expect(new ByteReader(Buffer.from('é'.repeat(40)), 0, 80).text(80)).toBe('é'.repeat(40))
})
