import { expect, test } from '@jest/globals'
import { unboxed, withUnboxedFields } from '../src/unboxed.js'

test.each([0, 2 ** 31, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER])('unboxing preserves %d', (index) => {
  expect(unboxed(index)).toBe(index)
  expect(withUnboxedFields({ index, reject: false })).toEqual({ index, reject: false })
})
