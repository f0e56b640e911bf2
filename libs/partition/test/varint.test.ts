import { expect, test } from '@jest/globals'
import { VARINT_BYTES_MAX, VarintReader, writeVarint } from '../src/entries/varint.js'

test('a varint of any size is read as it was written, unless it is truncated', () => {
  for (let bits = 0; bits <= 53; bits++) {
    const bytes = new Uint8Array(VARINT_BYTES_MAX + 1).fill(0xff)
    const end = writeVarint(bytes, 0, 2 ** bits - 1)
    const reader = new VarintReader(bytes)
    expect([reader.number(), reader.at]).toEqual([2 ** bits - 1, end])
    expect(() => new VarintReader(bytes, 0, end - 1).number()).toThrow('is truncated')
    expect(() => new VarintReader(bytes.slice(0, end - 1)).number()).toThrow('is truncated')
  }
})

test.each(['8080808080808010', '808080808080808000'])('the varint %s is too large', (hex) => {
  expect(() => new VarintReader(Buffer.from(hex, 'hex')).number()).toThrow('too large')
})
