import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { RateLimits } from '../../src/delivery/groups/rate-limits.js'

test('no interval has more deliveries than the rate allows, plus one and those of 50 ms', async () => {
  const request = fc.record({
    afterMs: fc.nat(300),
    count: fc.integer({ min: 1, max: 50 }),
    unused: fc.nat(50),
  })
  await fc.assert(
    fc.property(
      fc.constantFrom(0.5, 7, 100),
      fc.array(request, { maxLength: 60, size: 'max' }),
      (perSecond, requests) => {
        const limits = new RateLimits()
        let now = 0
        const deliveries = requests.map(({ afterMs, count, unused }) => {
          const { granted } = limits.take(1, { count, perSecond }, (now += afterMs))
          const refund = Math.min(unused, granted)
          limits.take(1, { count: -refund, perSecond }, now)
          return { at: now, count: granted - refund }
        })
        for (const [i, first] of deliveries.entries()) {
          const total = deliveries.slice(i).reduce((sum, { count }) => sum + count, 0)
          expect(total).toBeLessThanOrEqual(1 + (perSecond * (now - first.at + 50)) / 1000 + 1e-9)
        }
      },
    ),
    { seed: 31 },
  )
})

test('a worker that waits as it is told gets the full rate, and consumers do not share permits', () => {
  const limits = new RateLimits()
  let delivered = 0
  for (let now = 0; now < 10_000;) {
    const { granted, retryAfterMs } = limits.take(1, { count: 5, perSecond: 30 }, now)
    delivered += granted
    now += retryAfterMs + 3
  }
  expect(delivered).toBe(300)
  expect(limits.take(2, { count: 5, perSecond: 30 }, 10_000).granted).toBe(1)
})
