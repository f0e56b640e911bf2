import { expect, test } from '@jest/globals'
import { backoffMs } from '@sluice/foundation'
import { ManualClock } from '@sluice/foundation/testing'
import { outcomeOf } from '../src/commands/remote/forward/outcome.js'
import { SendPolicy } from '../src/commands/remote/forward/send-policy.js'

const MINUTE_MS = 60_000
const jobOf = (id: number, deliveryCount = 1) => ({ jobId: String(id), deliveryCount })
const responseOf = (status: number, headers = {}) =>
  outcomeOf({ kind: 'response', status, headers, body: Buffer.alloc(0), isTruncated: false }, [])

/** Forwards a backlog with a new group's retry policy. As in the cluster, due retries come before new messages. */
function simulate(
  count: number,
  statusOf: (id: number, now: number) => number,
  { lastPublishedAt = 0, endAt = Infinity, deliveryMs = 3 } = {},
) {
  const clock = new ManualClock(0)
  const policy = new SendPolicy(clock)
  policy.guard.setDeliveryMs(deliveryMs)
  const retries: { readonly id: number; readonly attempt: number; readonly dueAt: number }[] = []
  const result = { dead: [] as number[], requestCount: 0, attemptCount: 0, lastSuccessAt: Infinity }
  let nextId = 0
  while ((nextId < count || retries.length > 0) && clock.now() < endAt) {
    const publishedAt = nextId === count ? Infinity : nextId === count - 1 ? lastPublishedAt : 0
    const retryAt = retries[0]?.dueAt ?? Infinity
    clock.advance(Math.max(Math.min(publishedAt, retryAt) - clock.now(), policy.breaker.pauseMs) + deliveryMs)
    const now = clock.now()
    const { id, attempt } = retryAt <= now ? retries.shift()! : { id: nextId++, attempt: 1 }
    const requeue = (next: number, dueAt: number): unknown =>
      retries.splice(retries.findLastIndex((one) => one.dueAt <= dueAt) + 1, 0, { id, attempt: next, dueAt })
    const job = jobOf(id, attempt)
    const waitMs = policy.admit(job)
    if (waitMs !== undefined) {
      requeue(attempt, now + waitMs)
      continue
    }
    result.requestCount++
    const outcome = responseOf(statusOf(id, now))
    const delayMs = policy.record(job, outcome) ?? (outcome.kind === 'postponed' ? 30_000 : undefined)
    if (outcome.kind === 'delivered') result.lastSuccessAt = now
    else if (delayMs === undefined) {
      result.attemptCount++
      if (attempt === 10) result.dead.push(id)
      else requeue(attempt + 1, now + backoffMs(attempt - 1, { firstMs: 5000, maxMs: 60 * MINUTE_MS }))
    } else requeue(attempt, now + delayMs)
  }
  return result
}

test.each([400, 404, 409, 413, 422, 500])(
  'a valid message passes 1,000 that get %i within ten seconds',
  (status) => {
    for (const lastPublishedAt of [0, 6000, 2 * MINUTE_MS]) {
      const endAt = lastPublishedAt + 10_000
      const { lastSuccessAt } = simulate(1001, (id) => (id < 1000 ? status : 200), { lastPublishedAt, endAt })
      expect(lastSuccessAt).toBeLessThan(endAt)
    }
  },
)

test('messages are prefetched only during a run of failures without a pause', () => {
  const mayPrefetchAfter = (...statuses: number[]): boolean => {
    const policy = new SendPolicy(new ManualClock(0))
    for (const [id, status] of statuses.entries()) policy.record(jobOf(id), responseOf(status))
    return policy.mayPrefetch
  }
  const run = [400, 500, 400, 500, 400]
  expect([run, run.slice(1), [...run, 200], [...run, 429]].map((one) => mayPrefetchAfter(...one))).toEqual([
    true,
    false,
    false,
    false,
  ])
})

test('retries of bad messages let new messages pass, and still end as dead letters', () => {
  const sent: number[] = []
  const statusOf = (id: number): number => {
    sent.push(id)
    return id < 1000 ? 400 : 200
  }
  expect(simulate(1001, statusOf, { deliveryMs: 7, endAt: 45 * MINUTE_MS }).dead).toHaveLength(1000)
  expect(sent.indexOf(1000)).toBe(1000)
})

test('postponed messages leave most of a low rate limit to new ones', () => {
  const options = { deliveryMs: 100, endAt: 150_000 }
  expect(simulate(1001, (id) => (id < 1000 ? 500 : 200), options).lastSuccessAt).toBeLessThan(options.endAt)
})

test.each([
  [[500], 5100],
  [[401], 5100],
  [[500, 502], 5100],
  [[502], 300],
  [[503], 300],
  [[504], 300],
])('five minutes of %j use few attempts of 10,000 jobs, and under %i requests', (statuses, requestsMax) => {
  const result = simulate(10_000, (id, now) => (now < 5 * MINUTE_MS ? statuses[id % statuses.length]! : 200))
  expect(result.dead).toEqual([])
  expect(result.attemptCount).toBeLessThan(30)
  expect(result.requestCount - 10_000).toBeLessThan(requestsMax)
  expect(result.lastSuccessAt).toBeLessThan(8 * MINUTE_MS)
})

test.each([500, 502])('two hours of %i dead-letter none of 10,000 jobs', (status) => {
  expect(simulate(10_000, (_id, now) => (now < 120 * MINUTE_MS ? status : 200)).dead).toEqual([])
})

test.each([500, 502])(
  'an outage with %i dead-letters at most twelve jobs an hour, even if all have failed before',
  (status) => {
    const { dead, attemptCount } = simulate(100, (_id, now) => (now < 8 * 60 * MINUTE_MS ? status : 200))
    expect(attemptCount).toBeGreaterThan(100)
    expect(attemptCount).toBeLessThan(8 * 120 + 20)
    expect(dead.length).toBeLessThanOrEqual(8 * 12)
  },
)

test.each([400, 500, 502])('nine jobs in a row that always get %i become the only dead letters', (status) => {
  const poison = Array.from({ length: 9 }, (_, i) => 100 + i)
  const { dead, lastSuccessAt } = simulate(1000, (id) => (poison.includes(id) ? status : 200), {
    endAt: 180 * MINUTE_MS,
  })
  expect(dead.toSorted((a, b) => a - b)).toEqual(poison)
  expect(lastSuccessAt).toBeLessThan(MINUTE_MS)
})

test('after a success, the failed messages use an attempt each, unless its request began before they failed', () => {
  const policy = new SendPolicy(new ManualClock(0))
  const attemptsOfRound = (): number =>
    Array.from({ length: 20 }, (_, id) => jobOf(id)).filter(
      (job) => (policy.admit(job) ?? policy.record(job, responseOf(500))) === undefined,
    ).length
  const [early, late] = [jobOf(20), jobOf(21)]
  policy.admit(early)
  expect(attemptsOfRound()).toBe(5)
  policy.record(early, responseOf(200))
  expect(attemptsOfRound()).toBe(0)
  policy.admit(late)
  policy.record(late, responseOf(200))
  expect([attemptsOfRound(), attemptsOfRound()]).toEqual([20, 0])
})

test.each([
  [undefined, 1000],
  ['soon', 1000],
  ['7', 7000],
  ['3600', 30_000],
  [new Date(9000).toUTCString(), 9000],
])("a message's first 429 with the Retry-After %s pauses all requests for %i ms", (retryAfter, pauseMs) => {
  const clock = new ManualClock(0)
  const policy = new SendPolicy(clock)
  const [limited, inFlight] = [jobOf(0), jobOf(1)]
  const response = responseOf(429, { 'retry-after': retryAfter })
  policy.admit(inFlight)
  policy.record(limited, response)
  policy.record(inFlight, responseOf(200))
  expect([policy.breaker.pauseMs, policy.admit(jobOf(2))]).toEqual([pauseMs, 0])
  clock.advance(pauseMs)
  policy.record(limited, response)
  expect(policy.breaker.startsMax).toBe(Infinity)
})
