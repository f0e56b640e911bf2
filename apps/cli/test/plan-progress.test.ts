import { expect, test } from '@jest/globals'
import { type Plan, progressText, shortfallText } from '../src/commands/remote/plan-progress.js'

const DONE = { partition: 'orders-0', state: 'done' }
const DELETED = { partition: 'group 48', state: 'failed', reason: 'the partition is gone' }
const LATE = { partition: 'orders-1', state: 'undone', reason: 'took too long' }

function planOf(moves: readonly object[], fields: Partial<Plan> = {}): Plan {
  const counts = { moves_total: moves.length, moves_by_state: { done: 1 }, bytes: 0 }
  return { rebalance_id: 3, state: 'incomplete', ...counts, moves, ...fields } as Plan
}

test('moves of deleted partitions are no failures', () => {
  expect(shortfallText(planOf([DONE, DELETED, DELETED]))).toBe(
    'Plan 3 has finished. It dropped 2 moves of deleted partitions.',
  )
  expect(shortfallText(planOf([DONE, DELETED, LATE]))).toBe(
    'Plan 3 has finished, but 1 move did not succeed: orders-1 undone (took too long).',
  )
})

test('moves that a large plan does not list may have failed', () => {
  expect(shortfallText(planOf([DONE, DELETED], { moves_total: 5 }))).toContain(
    'up to 3 moves did not succeed',
  )
})

test('an estimate that has run out is not shown', () => {
  expect(progressText(planOf([DONE, LATE], { state: 'running', expected_ms: 20 }))).toBe(
    'Plan 3: 1 of 2 moves done',
  )
})
