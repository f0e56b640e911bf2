import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import type { FirstCursorOperation } from '../src/consumer/cursor-operation.js'
import { blankCursor, deliveryOf, moveCursor, unreadOf } from '../src/consumer/cursor.js'
import type { CursorRow } from '../src/rows.js'

const CONSUMER = 7

/** Ids whose numbers differ by a multiple of 50 end alike, so they have the same hash. */
const idOf = (n: number): string => n.toString(16).padStart(16, '0') + String(n % 50).padStart(16, '0')

function deliver(row: CursorRow, n: number, logStart = 0): FirstCursorOperation {
  const { from } = unreadOf(row, logStart)
  return { kind: 'deliver', consumerId: CONSUMER, requestId: idOf(n), from, to: from + 1, attempt: 1 }
}

function afterDeliveries(count: number): CursorRow {
  let row = blankCursor(CONSUMER)
  for (let n = 0; n < count; n++) row = moveCursor(row, deliver(row, n), 0).row
  return row
}

const asStored = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T

test('a consumer remembers its newest 64 deliveries, even if their hashes collide', () => {
  const row = afterDeliveries(100)
  for (let n = 0; n < 200; n++)
    expect(deliveryOf(row, idOf(n))?.from).toBe(n >= 36 && n < 100 ? n : undefined)
  expect(moveCursor(row, deliver(row, 100), 0).forgotten).toMatchObject([{ requestId: idOf(36) }])
})

test('a row is stored without its hashes, and an operation does not mutate the previous row', () => {
  const row = afterDeliveries(64)
  const stored = asStored(row)
  expect(Object.keys(stored)).toEqual(['consumerId', 'cursor', 'grants'])
  moveCursor(row, deliver(row, 64), 0)
  expect(asStored(row)).toEqual(stored)
  expect([deliveryOf(row, idOf(0))?.from, deliveryOf(row, idOf(64))]).toEqual([0, undefined])
})

test('a replica that restarts before every operation decides the same as one that never does', async () => {
  const step = fc.record({
    kind: fc.constantFrom('new', 'new', 'new', 'new', 'repeat', 'requeue', 'hold', 'seek', 'trim'),
    back: fc.nat(80),
  })
  await fc.assert(
    fc.property(fc.nat(70), fc.array(step, { maxLength: 150, size: 'max' }), (before, steps) => {
      let row = afterDeliveries(before)
      let next = before
      let logStart = 0
      for (const { kind, back } of steps) {
        const earlier = Math.max(next - 1 - back, 0)
        const call = { consumerId: CONSUMER, requestId: idOf(earlier) }
        if (kind === 'trim') logStart = Math.max(logStart, row.cursor - back + 3)
        const operation: FirstCursorOperation =
          kind === 'requeue'
            ? { kind, ...call, from: 0, attempt: 2, orEarlier: true }
            : kind === 'hold'
              ? { kind, ...call, attempt: 2 }
              : kind === 'seek'
                ? { kind: 'set', ...call, requestId: idOf(next++), offset: back, forwardOnly: false }
                : deliver(row, kind === 'repeat' ? earlier : next++, logStart)
        const outcome = moveCursor(row, operation, logStart)
        expect(JSON.stringify(outcome)).toBe(JSON.stringify(moveCursor(asStored(row), operation, logStart)))
        row = outcome.row
      }
    }),
    { seed: 12, numRuns: 60 },
  )
})
