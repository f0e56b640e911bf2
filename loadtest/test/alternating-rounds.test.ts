import { expect, test } from '@jest/globals'
import { alternate } from '../src/alternating-rounds.js'

test('contenders take turns to go first, and the results omit the warm-up', async () => {
  const order: string[] = []
  const results = await alternate(['a', 'b'], { rounds: 2, hasWarmUp: true }, (name, round) => {
    order.push(`${name}${round}`)
    return Promise.resolve(`${name}${round}`)
  })
  expect(order).toEqual(['b0', 'a0', 'a1', 'b1', 'b2', 'a2'])
  expect(results).toEqual([
    ['a1', 'a2'],
    ['b1', 'b2'],
  ])
})
