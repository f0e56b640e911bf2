import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { FAULT_SETTINGS } from '../../../src/harness/fault-settings.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 90_000

useCluster({ env: FAULT_SETTINGS })

test("1,000 concurrent result() calls resolve through a leader's kill, while the same client publishes and works", async () => {
  await sluice.createTopic('squares', { partitions: 3 })
  const leader = await cluster.leaderOf('squares.1')
  const numbers = Array.from({ length: 1300 }, (_, n) => n)
  const receipts = await Promise.all(
    numbers.map((n) => sluice.publish('squares', n, { partition: (n % 3) + 1 })),
  )
  let resolvedCount = 0
  const allResults = () =>
    Promise.all(
      receipts.map((receipt) =>
        sluice
          .job(receipt)
          .result({ timeoutMs: WAIT_MS })
          .finally(() => resolvedCount++),
      ),
    )
  const results = allResults()
  const killing = Promise.withResolvers<undefined>()
  void sluice.work('squares', { results: true, concurrency: 1400 }, async (message) => {
    const n = message.json<number>()
    if (n >= 300) await killing.promise
    return n * n
  })
  await eventually(() => expect(resolvedCount).toBe(300), WAIT_MS)
  expect(await sluice.job(await sluice.publish('squares', 12)).result({ timeoutMs: WAIT_MS })).toBe(144)

  killing.resolve(undefined)
  await cluster.whileDown(leader, async () => {
    const squares = numbers.map((n) => n * n)
    expect(await results).toEqual(squares)
    expect(await allResults()).toEqual(squares)
  })
})
