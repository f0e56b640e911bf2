import { expect, test } from '@jest/globals'
import { ByteBudget } from '@sluice/foundation'

test('a budget can be used up to its last byte, and a rejected request takes nothing', () => {
  const budget = new ByteBudget(100)
  expect([budget.take(60), budget.take(41), budget.usedBytes]).toEqual([true, false, 60])
  expect([budget.take(40), budget.take(1), budget.usedBytes]).toEqual([true, false, 100])
})

test('released bytes make room, and asking for room takes none', () => {
  const budget = new ByteBudget(100)
  budget.take(100)
  budget.release(30)
  expect([budget.hasRoom(30), budget.hasRoom(31), budget.usedBytes]).toEqual([true, false, 70])
})
