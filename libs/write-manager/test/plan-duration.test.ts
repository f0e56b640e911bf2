import { expect, test } from '@jest/globals'
import type { BrokerId } from '@sluice/domain'
import type { BalancePlan, PlannedMove } from '@sluice/metadata'
import { expectedMs, remainingMs } from '../src/admin/plan-duration.js'

const GIGABYTE = 1e9

function moves(
  length: number,
  state: PlannedMove['state'],
  { since = 0, bytes = 0, to = [2, 3, 4] } = {},
): readonly PlannedMove[] {
  const move = { groupId: 2, from: [1, 2, 3] as BrokerId[], to: to as BrokerId[], bytes, since, state }
  return Array.from({ length }, () => move)
}

function planOf(...groups: readonly (readonly PlannedMove[])[]): BalancePlan {
  return {
    id: 1,
    reason: 'broker-dead',
    movesAtOnce: 4,
    moveTimeoutMs: 1,
    startedAt: 0,
    state: 'running',
    moves: groups.flat(),
  }
}

test.each([10_000, 60_000, 600_000])('a plan that is half done after %i ms needs as long again', (since) => {
  const plan = planOf(moves(1000, 'done', { since }), moves(256, 'moving'), moves(744, 'waiting'))
  expect(remainingMs(plan, since)).toBeCloseTo(since, -1)
  expect(remainingMs({ ...plan, state: 'cancelling' }, since)).toBeCloseTo(since * 0.256, -1)
})

test('the estimate falls while large moves run, and rises when they stall', () => {
  const large = { since: 100_000, bytes: GIGABYTE }
  const plan = planOf(moves(4, 'done', large), moves(4, 'moving', large), moves(4, 'waiting', large))
  const seconds = [100, 150, 250, 400].map((now) => Math.round(remainingMs(plan, now * 1000) / 1000))
  expect(seconds).toEqual([200, 150, 110, 400])
})

test.each<[string, BalancePlan]>([
  ['no move has finished', planOf(moves(4, 'moving', { bytes: GIGABYTE }))],
  [
    'the plan has just started',
    planOf(moves(4, 'done', { since: 500 }), moves(8, 'moving'), moves(900, 'waiting')),
  ],
  [
    'far more moves are running than have finished',
    planOf(moves(16, 'done', { since: 8000 }), moves(100, 'moving')),
  ],
  [
    'only empty moves have finished, and large ones remain',
    planOf(moves(900, 'done', { since: 8000 }), moves(9, 'moving'), moves(4, 'waiting', { bytes: GIGABYTE })),
  ],
  [
    'only large moves have finished, and empty ones remain',
    planOf(moves(4, 'done', { since: 8000, bytes: GIGABYTE }), moves(9, 'moving'), moves(900, 'waiting')),
  ],
])('the assumed rates apply if %s', (_, plan) => {
  const lastChangeAt = Math.max(...plan.moves.map(({ since }) => since))
  const left = plan.moves.filter(({ state }) => state !== 'done')
  expect(remainingMs(plan, lastChangeAt)).toBe(expectedMs(plan, left))
})

test('moves that only drop a replica take time too', () => {
  expect(expectedMs(planOf(), moves(1000, 'waiting', { to: [2, 3] }))).toBeGreaterThan(1000)
})
