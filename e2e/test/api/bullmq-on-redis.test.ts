import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { failureText, kindOf, runSeed } from '../../src/drills/bullmq/seeds.js'
import { Testbed } from '../../src/drills/bullmq/testbed.js'

/**
 * One seed of each kind, except `retries`, which `ageing` includes, and `key-expiry`, which waits for two minutes.
 * Seed 29 adds a running job's id after `obliterate()`.
 */
const SEEDS = [29, 3, 4, 5, 6]

let testbed: Testbed | undefined

beforeAll(async () => {
  testbed = await Testbed.start()
})

afterAll(() => testbed?.close())

test.each(SEEDS.map((seed) => [seed, kindOf(seed)] as const))(
  'seed %i (%s): a BullMQ application observes on Sluice what it observes on Redis',
  async (seed) => {
    const findings = await runSeed(testbed!, seed)
    expect(findings.length === 0 ? '' : failureText(seed, findings)).toBe('')
  },
  400_000,
)
