import { expect, test } from '@jest/globals'
import { encodeCompactCursors, joinCompactCursors } from '../src/entries/compact-cursors.js'

test.each([1, 2, 127, 128, 256])('joining %i cursor entries equals encoding them together', (count) => {
  const operations = Array.from({ length: count }, (_, i) => ({
    kind: 'deliver' as const,
    consumerId: i,
    requestId: String(i).padEnd(32, 'f'),
    from: i ** 6,
    to: i ** 6 + 1,
    attempt: 1,
  }))
  const entries = operations.map((operation) => encodeCompactCursors([operation]))
  expect(joinCompactCursors(entries)).toEqual(encodeCompactCursors(operations))
})
