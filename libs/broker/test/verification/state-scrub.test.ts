import { expect, test } from '@jest/globals'
import { SeededRandom, systemClock } from '@sluice/foundation'
import { StateCheck } from '../../src/verification/state-check.js'
import { StateScrub } from '../../src/verification/state-scrub.js'

const COMPARISON_MS = 10_000

test('a comparison that a peer cannot join is repeated only at the pace of the scrub', async () => {
  let nowMs = 0
  let count = 0
  const check = {
    inspectSerially: () => Promise.resolve(),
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

test('the scrub inspects one replica at a time, also after one has failed', async () => {
  const events: string[] = []
  const inspect = async (broker: number) => {
    events.push(`${broker} begins`)
    await Promise.resolve()
    events.push(`${broker} ends`)
    if (broker === 1) throw new Error('it is down')
    return { damage: [] }
  }
  const check = new StateCheck({
    groupOf: () => ({ configuration: { voters: [1, 2], votersOutgoing: [], learners: [] } }),
    callsOf: (broker: number) => ({ inspect: () => inspect(broker) }),
  } as never)
  await check.inspectSerially(2)
  expect(events).toEqual(['1 begins', '1 ends', '2 begins', '2 ends'])
})
