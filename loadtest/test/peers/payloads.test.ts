import { brotliCompressSync, constants } from 'node:zlib'
import { describe, expect, test } from '@jest/globals'
import { Payloads } from '../../src/peers/client/payloads.js'

const POOL_BYTES = 300_000

describe.each([100, 1000, 10_000, 100_000])('messages of %i bytes', (bytes) => {
  const payloads = new Payloads(bytes, POOL_BYTES)

  test.each([0, 1, 999_999_999])('are JSON of exactly that size, with the sequence number %i', (sequence) => {
    const body = payloads.bodyOf(sequence)
    expect(Buffer.byteLength(body)).toBe(bytes)
    expect(JSON.parse(body)).toMatchObject({ seq: sequence })
    expect(payloads.sequenceOf(body)).toBe(sequence)
  })

  test('compress by a factor of 2 to 4', () => {
    const text = Array.from({ length: POOL_BYTES / bytes }, (_, i) => payloads.bodyOf(i)).join('')
    const compressed = brotliCompressSync(text, { params: { [constants.BROTLI_PARAM_QUALITY]: 4 } })
    expect(text.length / compressed.length).toBeGreaterThan(2)
    expect(text.length / compressed.length).toBeLessThan(4)
  })
})
