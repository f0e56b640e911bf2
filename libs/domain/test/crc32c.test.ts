import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { crc32c, hasNativeCrc, portableCrc32c } from '../src/crc32c.js'

test('the JavaScript checksum equals the native one', async () => {
  expect(hasNativeCrc).toBe(true)
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 1000, size: 'max' }), (bytes) => {
      expect(portableCrc32c(bytes)).toBe(crc32c(bytes))
    }),
    { seed: 1 },
  )
})
