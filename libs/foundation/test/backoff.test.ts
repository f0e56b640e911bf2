import { expect, test } from '@jest/globals'
import { backoffMs } from '@sluice/foundation'

test('the delay doubles with each retry up to its maximum, and stays there', () => {
  const delays = [0, 1, 2, 3, 4, 5000].map((retries) => backoffMs(retries, { firstMs: 50, maxMs: 500 }))
  expect(delays).toEqual([50, 100, 200, 400, 500, 500])
})
