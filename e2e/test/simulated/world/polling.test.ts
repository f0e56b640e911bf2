import { expect, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'

test.each([
  { waitMs: 500, lateMsMax: 15, probesMax: 40 },
  { waitMs: 60_000, lateMsMax: 200, probesMax: 500 },
])(
  'a wait of $waitMs ms ends on time, after at most $probesMax probes',
  async ({ waitMs, lateMsMax, probesMax }) => {
    const dueAt = performance.now() + waitMs
    let probeCount = 0
    await until(() => {
      probeCount++
      return performance.now() >= dueAt
    }, 2 * waitMs)
    expect(performance.now() - dueAt).toBeLessThanOrEqual(lateMsMax)
    expect(probeCount).toBeLessThanOrEqual(probesMax)
  },
)
