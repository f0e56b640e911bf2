import { beforeAll, describe, expect, test } from '@jest/globals'
import { count } from '../../src/instructions/count.js'
import { COUNTED_WORKLOADS, type Round } from '../../src/instructions/protocol.js'
import { perOperation } from '../../src/instructions/report.js'
import { THIS_CHECKOUT } from '../../src/peers/checkout.js'

const MEASURES = ['calls', 'allocatedBytes', 'events', 'socketWrites', 'frames', 'logWrites'] as const

/** About 5% above the counts of `npm run bench -- instructions --no-valgrind` on the Node version with the highest. */
const BUDGETS = {
  idle: [12_400, 610_000, 215, 65, 52.5, 0],
  publish: [3820, 153_000, 47.5, 12, 7.55, 3.3],
  job: [7880, 320_000, 73.5, 17, 11.5, 3.3],
  produce: [840, 39_500, 5.6, 2.45, 0.27, 0.1],
  consume: [1645, 66_500, 5.7, 2.47, 2.32, 0.09],
}

let rounds: Round[]

beforeAll(async () => {
  rounds = await count({ checkout: THIS_CHECKOUT, workloads: COUNTED_WORKLOADS })
}, 180_000)

describe.each(COUNTED_WORKLOADS)('the workload %s', (workload) => {
  test.each(MEASURES)('stays within its budget of %s', (measure) => {
    const budget = BUDGETS[workload][MEASURES.indexOf(measure)]!
    const counted = perOperation(
      rounds.find(({ name }) => name === workload),
      measure,
    )
    expect(counted).toBeLessThanOrEqual(budget)
    // Otherwise the budget is outdated, or the meter misses work.
    expect(counted).toBeGreaterThanOrEqual(0.7 * budget)
  })
})
