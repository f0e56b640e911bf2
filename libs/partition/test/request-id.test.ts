import { expect, test } from '@jest/globals'
import { readRequestId, writeRequestId } from '../src/entries/request-id.js'

test.each([
  ['0123456789abcdefFEDCBA9876543210', '0123456789abcdeffedcba9876543210'],
  ['1x345', '10345'.padEnd(32, '0')],
  ['7'.repeat(40), '7'.repeat(32)],
])('the id %s takes 16 bytes, none of them from the previous id', (id, stored) => {
  const bytes = Buffer.alloc(18)
  writeRequestId(bytes, 1, 'f'.repeat(32))
  writeRequestId(bytes, 1, id)
  expect(bytes.toString('hex')).toBe(`00${stored}00`)
  expect(readRequestId(bytes, 1)).toBe(stored)
})
