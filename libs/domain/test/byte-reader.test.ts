import { expect, test } from '@jest/globals'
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
