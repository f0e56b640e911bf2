import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import * as fixed from '../src/fixed-width.js'

const nearSafeLimit = fc
  .tuple(fc.constantFrom(1n, -1n), fc.bigInt(-2n, 2n))
  .map(([sign, by]) => sign * 2n ** 53n + by)
const int64 = fc.oneof(
  fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
  fc.maxSafeInteger().map(BigInt),
  nearSafeLimit,
)

test('fixed-width numbers are read and written as Buffer does it', async () => {
  await fc.assert(
    fc.property(int64, (value) => {
      const bytes = Buffer.alloc(9)
      bytes.writeBigInt64BE(value, 1)
      expect(fixed.int16At(bytes, 1)).toBe(bytes.readInt16BE(1))
      expect(fixed.int32At(bytes, 1)).toBe(bytes.readInt32BE(1))
      expect(fixed.int64At(bytes, 1)).toBe(Number(value))
      expect(fixed.float64At(bytes, 1)).toBe(bytes.readDoubleLE(1))

      const written = Buffer.alloc(27)
      const safe = Number(value % 2n ** 53n)
      fixed.writeBigInt64(written, 1, value)
      fixed.writeInt64(written, 9, safe)
      fixed.writeFloat64(written, 17, safe)
      fixed.writeInt16(written, 25, bytes.readInt16BE(7))
      expect(written.readBigInt64BE(1)).toBe(value)
      expect(written.readBigInt64BE(9)).toBe(BigInt(safe))
      expect(written.readDoubleLE(17)).toBe(safe)
      expect(written.readInt16BE(25)).toBe(bytes.readInt16BE(7))
    }),
    { seed: 77, numRuns: 300 },
  )
})
