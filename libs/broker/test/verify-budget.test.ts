import { EventEmitter } from 'node:events'
import type { ServerResponse } from 'node:http'
import { expect, test } from '@jest/globals'
import { nextTurn } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { VerifyBudget } from '../src/http/verify-budget.js'

test.each([
  [2, 1],
  [6, 3],
  [100, 4],
])(
  'a broker with %i database connections runs %i checks at once, and queues the rest',
  async (poolMax, limit) => {
    const budget = new VerifyBudget(poolMax)
    const finished = Promise.withResolvers<undefined>()
    let startedCount = 0
    const checks = Array.from({ length: 10 }, () =>
      budget.run(new EventEmitter() as unknown as ServerResponse, () => {
        startedCount++
        return finished.promise
      }),
    )
    await eventually(() => expect(startedCount).toBeGreaterThanOrEqual(limit))
    await nextTurn()
    expect(startedCount).toBe(limit)
    finished.resolve(undefined)
    await Promise.all(checks)
    expect(startedCount).toBe(10)
  },
)
