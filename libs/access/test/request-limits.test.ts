import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import type { AccessKey } from '@sluice/metadata'
import { RequestLimits } from '../src/request-limits.js'

const LIMIT = { perSecond: 10, burst: 30 }
const keyOf = (id: string): AccessKey => ({ id, hash: '', scopes: [], createdAt: 0, limit: LIMIT })

/** Returns how many of `count` simultaneous requests are admitted. */
function allowed(limits: RequestLimits, count: number, id = 'a'): number {
  const admissions = Array.from({ length: count }, () => limits.admit(keyOf(id), LIMIT))
  return admissions.filter(({ rejection }) => rejection === undefined).length
}

test('each key has its own burst and sustained rate', () => {
  const clock = new ManualClock()
  const limits = new RequestLimits(clock)
  expect([allowed(limits, 50), allowed(limits, 50), allowed(limits, 50, 'b')]).toEqual([30, 0, 30])
  clock.advance(1000)
  expect(allowed(limits, 50)).toBe(10)
  clock.advance(50)
  expect(allowed(limits, 50)).toBe(0)
  clock.advance(50)
  expect(allowed(limits, 50)).toBe(1)
  clock.advance(3_600_000)
  expect(allowed(limits, 50)).toBe(30)
})

test('an ack overdraws an empty bucket by at most one burst, and the sustained rate still holds', () => {
  const clock = new ManualClock()
  const limits = new RequestLimits(clock)
  expect(allowed(limits, 50)).toBe(30)
  const acks = Array.from({ length: 50 }, () => limits.admit(keyOf('a'), LIMIT, true))
  expect(acks.filter(({ rejection }) => rejection === undefined)).toHaveLength(30)
  expect(acks[29]!.headers).toContain('"key";a=0;w=4')
  clock.advance(4000)
  expect(allowed(limits, 50)).toBe(10)
})

test('of several managers each lets its share through in the long run', () => {
  const clock = new ManualClock()
  const managers = [1, 2, 3, 4, 5].map(() => new RequestLimits(clock))
  for (const limits of managers) limits.shareAmong(managers.length)
  for (const limits of managers) allowed(limits, 50)
  let count = 0
  for (let second = 0; second < 60; second++) {
    clock.advance(1000)
    for (const limits of managers) count += allowed(limits, 50)
  }
  expect(count).toBe(600)
})

test('responses report the remaining quota and when to retry', () => {
  const clock = new ManualClock()
  const limits = new RequestLimits(clock)
  const headers = (): Record<string, string> => {
    const all = limits.admit(keyOf('a'), LIMIT).headers
    return Object.fromEntries(all.flatMap((name, i) => (i % 2 === 0 ? [[name, all[i + 1]!]] : [])))
  }
  expect(headers()).toEqual({ 'ratelimit-policy': '"key";q=30;w=3', ratelimit: '"key";a=29;w=1' })
  allowed(limits, 50)
  expect(headers()).toMatchObject({ ratelimit: '"key";a=0;w=1', 'retry-after': '1' })
  // Its share is one request in five seconds.
  limits.shareAmong(50)
  expect(headers()).toMatchObject({ ratelimit: '"key";a=0;w=5', 'retry-after': '5' })
  clock.advance(5000)
  expect(headers()).toEqual({ 'ratelimit-policy': '"key";q=30;w=3', ratelimit: '"key";a=0;w=5' })
})

test('a known share replaces the even share, until it becomes unknown again', () => {
  const clock = new ManualClock()
  const limits = new RequestLimits(clock)
  limits.shareAmong(2)
  allowed(limits, 50)
  const counts = [0.2, 1, undefined].map((share) => {
    limits.setShare('a', share)
    clock.advance(1000)
    return allowed(limits, 50)
  })
  expect(counts).toEqual([2, 10, 5])
})

test('the demand for a key includes rejected requests, halves with each report, and ends after a minute', () => {
  const clock = new ManualClock()
  const limits = new RequestLimits(clock)
  allowed(limits, 50)
  expect([limits.takeDemands(), limits.takeDemands()]).toEqual([[['a', 50]], [['a', 25]]])
  clock.advance(61_000)
  expect(limits.takeDemands()).toEqual([])
})
