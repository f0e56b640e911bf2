import { expect, test } from '@jest/globals'
import { FetchPolicy } from '../src/consume/fetch/fetch-policy.js'
import type { Registration } from '../src/consume/registration/registration.js'

const CAPACITY = {
  concurrency: 4,
  batchSize: 1,
  aheadMax: 4,
  grownMax: 4,
  prefetch: 'eager',
  followsUntil: Infinity,
} as const
const BUSY = { prefetched: 0, freeCount: 0, isRunning: true, isIdle: false, isSettling: false }

test.each([
  ['prefetches in any order', false, {}, 4],
  ['does not prefetch in fair order', true, {}, 0],
  ['stops prefetching when a concurrency limit per key is set', false, { key_concurrency: 1 }, 0],
  ['stops prefetching when a rate limit per key is set', false, { key_rate_limit: 1 }, 0],
])('a worker whose handlers take 10 ms %s', (_name, isFair, limits, count) => {
  const policy = new FetchPolicy(CAPACITY, { isGroup: true, leases: { isFair } } as Registration)
  policy.fetched({ messages: [], ...limits }, 1, BUSY)
  policy.finished(1, performance.now() - 10)
  expect(policy.countFor(BUSY, false)).toBe(count)
})
