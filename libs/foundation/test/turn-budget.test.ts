import { expect, test } from '@jest/globals'
import { TurnBudget } from '../src/work/turn-budget.js'

test('callers beyond the budget proceed in order in later turns, even one that costs more than a whole budget', async () => {
  const budget = new TurnBudget(10)
  const turns: number[][] = [[]]
  const countTurn = (): void => {
    turns.push([])
    counter = setImmediate(countTurn)
  }
  let counter = setImmediate(countTurn)
  await Promise.all(
    [4, 4, 4, 50, 9, 1, 1].map(async (cost, caller) => {
      await budget.spend(cost)
      turns.at(-1)!.push(caller)
    }),
  )
  clearImmediate(counter)
  expect(turns).toEqual([[0, 1, 2], [3], [4, 5], [6]])
})

test('small work never waits for the budget, but keeps its place behind a waiting caller', async () => {
  const budget = new TurnBudget(10, 2)
  expect([budget.spend(50), budget.spend(1)]).toEqual([undefined, undefined])
  const order: number[] = []
  await Promise.all([50, 1].map((cost) => budget.spend(cost)!.then(() => order.push(cost))))
  expect(order).toEqual([50, 1])
})
