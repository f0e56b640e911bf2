import { expect, test } from '@jest/globals'
import { DelayedChecks } from '../src/jobs/delayed-checks.js'

const HOUR_MS = 3_600_000

/** Returns how long a request with jobs that are due after these times waits for its next check. */
async function pauseMsOf(dueTimes: readonly number[], waitMs = HOUR_MS): Promise<number> {
  let now = 0
  const pause = (ms: number) => Promise.resolve((now += ms))
  await new DelayedChecks({ now: () => now, monotonic: () => now }, { pause }).pause(
    'a',
    dueTimes,
    50,
    () => waitMs - now,
  )
  return now
}

test('awaited jobs share 500 checks per second, but are checked when one is due or the wait ends', async () => {
  const many = Array.from({ length: 10_000 }, () => HOUR_MS)
  expect(await pauseMsOf([])).toBe(50)
  expect(await pauseMsOf([HOUR_MS])).toBe(50)
  expect(await pauseMsOf(many)).toBe(20_000)
  expect(await pauseMsOf([...many, 3000])).toBe(3000)
  expect(await pauseMsOf(many, 5000)).toBe(5000)
})
