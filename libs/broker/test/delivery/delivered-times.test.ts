import { expect, test } from '@jest/globals'
import { DeliveredTimes } from '../../src/delivery/groups/delivered-times.js'

test('seeks by many consumers do not grow the cache of delivered timestamps without limit', () => {
  const times = new DeliveredTimes()
  for (let consumerId = 1; consumerId <= 10_001; consumerId++) times.moved(1, consumerId)
  expect([1, 2, 10_001].map((consumerId) => times.get(1, consumerId))).toEqual([undefined, 0, 0])
})
