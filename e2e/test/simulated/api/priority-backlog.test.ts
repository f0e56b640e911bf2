import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'

useCluster({ client: { timeoutMs: 120_000 }, topics: { prefix: 'large', partitions: 1 } })

test('computed priorities keep their order in a backlog of four times the cache', async () => {
  const priorities = Array.from({ length: 6500 }, (_, i) => (i * 7919) % 6521)
  const member = await joinGroup(sluice, topic)
  await sluice.publishAll(
    topic,
    priorities.map((priority) => ({ value: String(priority).padEnd(20_000), priority })),
  )
  await delay(10_000)
  expect((await member.drain()).flat().map(Number)).toEqual(priorities.toSorted((a, b) => b - a))
})
