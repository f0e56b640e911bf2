import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { SharedRateLimits } from '../../src/metadata/shared-rate-limits.js'

const CALL = { consumerIds: [1, 2], perSecond: 10, count: 100, batchSize: 100, unused: 0 }

test('workers with a topic in common never exceed the rate by more than one batch and 50 ms', async () => {
  const request = fc.record({
    afterMs: fc.nat(300),
    consumerIds: fc.constantFrom([1], [1, 2], [3, 1, 1]),
    batches: fc.nat(5),
    spare: fc.nat(30),
  })
  const requests = fc.array(request, { maxLength: 60, size: 'max' })
  await fc.assert(
    fc.property(
      fc.constantFrom(0.5, 7, 900),
      fc.constantFrom(1, 20),
      requests,
      (perSecond, batchSize, all) => {
        const limits = new SharedRateLimits(() => true)
        let now = 0
        const starts = all.map(({ afterMs, consumerIds, batches, spare }) => {
          const call = { consumerIds: [...consumerIds], perSecond, batchSize, unused: 0 }
          const { granted } = limits.take({ ...call, count: batches * batchSize }, (now += afterMs))
          expect(granted % batchSize).toBe(0)
          const unused = Math.min(spare, granted)
          limits.take({ ...call, count: 0, unused }, now)
          return { at: now, count: granted - unused }
        })
        for (const [i, { at }] of starts.entries()) {
          const total = starts.slice(i).reduce((sum, { count }) => sum + count, 0)
          expect(total).toBeLessThanOrEqual(batchSize + (perSecond * (now - at + 50)) / 1000 + 1e-9)
        }
      },
    ),
    { seed: 49 },
  )
})

test('a batch delays the next one by the permits that it used, and delays no other topic', () => {
  const limits = new SharedRateLimits(() => true)
  expect(limits.take(CALL, 0)).toEqual({ granted: 100, retryAfterMs: 10_000 })
  expect(limits.take({ ...CALL, unused: 97 }, 0)).toEqual({ granted: 0, retryAfterMs: 300 })
  expect(limits.take({ ...CALL, consumerIds: [3] }, 0).granted).toBe(100)
  expect(limits.take(CALL, 300).granted).toBe(100)
})

test('only the buckets of deleted consumers are dropped', () => {
  const limits = new SharedRateLimits((id) => id === 1)
  const take = (id: number): number => limits.take({ ...CALL, consumerIds: [id] }, 0).granted
  for (let id = 1; id <= 1000; id++) take(id)
  expect([take(1), take(2)]).toEqual([0, 100])
})
