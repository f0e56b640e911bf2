import { expect, test } from '@jest/globals'
import { delay, RateSpacer } from '@sluice/foundation'
import { ManualClock } from '@sluice/foundation/testing'

test('concurrent chunks share the rate limit', () => {
  const rate = new RateSpacer(1000, new ManualClock())
  expect([500, 250, 1000].map((bytes) => rate.delayAfter(bytes))).toEqual([500, 750, 1750])
})

test('idle time allows no burst', () => {
  const clock = new ManualClock()
  const rate = new RateSpacer(1000, clock)
  expect(rate.delayAfter(1000)).toBe(1000)
  clock.advance(60_000)
  expect(rate.delayAfter(1000)).toBe(1000)
})

test('a rate limit spreads messages evenly, and idle time allows no burst', () => {
  const clock = new ManualClock()
  const rate = new RateSpacer(100, clock)
  expect([rate.delayBefore(10), rate.delayBefore(10)]).toEqual([0, 100])
  clock.advance(100)
  expect(rate.delayBefore(10)).toBe(100)
  clock.advance(4900)
  expect([rate.delayBefore(10), rate.delayBefore(10)]).toEqual([0, 100])
})

test('an infinite rate delays nothing', () => {
  const rate = new RateSpacer(Number.POSITIVE_INFINITY, new ManualClock())
  expect([rate.delayBefore(1000), rate.delayBefore(1000), rate.delayAfter(1000)]).toEqual([0, 0, 0])
})

test('an aborted copy does not wait', async () => {
  const stop = new AbortController()
  const copied = delay(new RateSpacer(1, new ManualClock()).delayAfter(1_000_000), stop.signal)
  stop.abort(new Error('stopped'))
  await expect(copied).rejects.toThrow('stopped')
})
