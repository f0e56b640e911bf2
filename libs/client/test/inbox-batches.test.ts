import { expect, test } from '@jest/globals'
import type { Consumer } from '../src/consume/consumer.js'
import type { Delivery } from '../src/consume/held/delivery.js'
import { applyBatch } from '../src/database/inbox-batches.js'

test('under a rate limit, a message runs once per delivery, and only the failing one uses an attempt', async () => {
  const runs: string[] = []
  const rolledBack = new Set<string>()
  const settle = (state: Delivery['state']) => (delivery: Delivery) => void Object.assign(delivery, { state })
  const deliver = async (): Promise<readonly string[]> => {
    const batch = ['a', 'bad', 'c'].map(
      (jobId) => ({ state: 'running', message: { jobId, deliveryCount: 1 } }) as unknown as Delivery,
    )
    await applyBatch(batch, {
      consumer: { ack: settle('acked'), release: settle('released') } as unknown as Consumer,
      isRateLimited: true,
      rolledBack,
      transact: (part) => {
        const ids = part.map(({ message }) => message.jobId)
        runs.push(ids.join())
        const failures = new Map(part.map((delivery) => [delivery, 'error']))
        return Promise.resolve(
          ids.includes('bad') ? { failures, isAttributed: part.length === 1 } : undefined,
        )
      },
      fail: settle('nacked'),
      onError: () => undefined,
    })
    return batch.map(({ state }) => state)
  }
  expect(await deliver()).toEqual(['released', 'released', 'released'])
  expect(await deliver()).toEqual(['acked', 'nacked', 'acked'])
  expect(runs).toEqual(['a,bad,c', 'a', 'bad', 'c'])
  expect(rolledBack.size).toBe(0)
})
