import { expect, test } from '@jest/globals'
import { SeededRandom, systemClock } from '@sluice/foundation'
import type { StateCheck } from '../../src/verification/state-check.js'
import { StateScrub } from '../../src/verification/state-scrub.js'

const COMPARISON_MS = 10_000

test('a comparison that a peer cannot join is repeated only at the pace of the scrub', async () => {
  let nowMs = 0
  let count = 0
  const check = {
    inspect: () => Promise.resolve(),
    check() {
      count++
      nowMs += COMPARISON_MS
      return Promise.resolve({ unchecked: [{ broker: 3, reason: 'its version cannot compare state' }] })
    },
  }
  const scrub = new StateScrub({
    check: check as unknown as StateCheck,
    findings: { unrepaired: [], forgetState: () => undefined },
    ledGroups: () => [2],
    isMember: () => true,
    wasLoaded: () => true,
    clock: { ...systemClock, monotonic: () => nowMs },
    random: new SeededRandom(1),
  })
  const { signal } = new AbortController()
  await scrub.run(signal)
  expect(count).toBe(2)
  await scrub.run(signal)
  expect(count).toBe(2)
  // The scrub takes 5% of the time.
  nowMs += 19 * COMPARISON_MS
  await scrub.run(signal)
  expect(count).toBe(4)
})
