import { expect, test } from '@jest/globals'
import type { BrokerId } from '@sluice/domain'
import type { BalancePlan, PlannedMove } from '@sluice/metadata'
import { remainingMs } from '../src/admin/plan-duration.js'

function planOf(
  counts: Partial<Record<PlannedMove['state'], number>>,
  bytes = 0,
  to = [2, 3, 4],
): BalancePlan {
  const move = { groupId: 2, from: [1, 2, 3] as BrokerId[], to: to as BrokerId[], bytes, since: 0 }
  const moves = Object.entries(counts).flatMap(([state, length]) =>
    Array.from({ length }, () => ({ ...move, state: state as PlannedMove['state'] })),
  )
  return {
    id: 1,
    reason: 'broker-dead',
    movesAtOnce: 4,
    moveTimeoutMs: 1,
    startedAt: 0,
    state: 'running',
    moves,
  }
}

test.each([60_000, 600_000])(
  'a plan that is half done after %i ms needs about as long again',
  (elapsedMs) => {
    expect(remainingMs(planOf({ done: 10_000, waiting: 10_000 }), elapsedMs) / elapsedMs).toBeCloseTo(1, 0.7)
  },
)

test('the estimate falls while large moves run, and stays above zero until they end', () => {
  const plan = planOf({ moving: 4 }, 1e9)
  const [first, later, overdue] = [0, 100_000, 400_000].map((now) => remainingMs(plan, now))
  expect(first! - later!).toBeCloseTo(100_000, -1)
  expect(overdue).toBeGreaterThan(0)
  expect(remainingMs({ ...plan, state: 'done', endedAt: 1 }, 1)).toBe(0)
})

test('moves that only drop a replica take time too', () => {
  expect(remainingMs(planOf({ waiting: 1000 }, 0, [2, 3]), 0)).toBeGreaterThan(1000)
})
