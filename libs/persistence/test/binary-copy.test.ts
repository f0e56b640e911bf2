import { expect, test } from '@jest/globals'
import { readBinaryCopy, writeBinaryCopy } from '../src/connection/binary-copy.js'

test('large fields are not copied, and keep their place between small ones', () => {
  const fields = [4096, 0, 4095, 5000, 4097, 1, 9000].map((size, i) => Buffer.alloc(size, i + 1))
  const { parts } = writeBinaryCopy(fields.map((field) => [field]))
  expect(readBinaryCopy(Buffer.concat(parts))).toEqual(fields)
  expect(fields.filter((field) => parts.includes(field)).map(({ length }) => length)).toEqual([
    4096, 5000, 4097, 9000,
  ])
})
