import { expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { nextTurn } from '@sluice/foundation'
import { jobBatcher, RESPONSE_STEPS } from '../src/jobs/job-batcher.js'

test('the results of a large batch are spread over several turns', async () => {
  const batches = jobBatcher<number, number>('test', 500, (items) => Promise.resolve(items), RESPONSE_STEPS)
  let count = 0
  const calls = Array.from({ length: 500 }, (_, item) => batches.call('a', item).then(() => count++))
  await calls[0]
  await nextTurn()
  expect(count).toBeLessThan(200)
  await Promise.all(calls)
})

test.each([
  ['NO_QUORUM', 'rejected'],
  ['INVALID_REQUEST', 'fulfilled'],
] as const)(
  'after %s, the calls that were waiting are %s, and a later one is served',
  async (code, waiting) => {
    const batches = jobBatcher<number, number>('test', 1, (items) =>
      items[0] === 1 ? Promise.reject(new BrokerError(code, 'failed')) : Promise.resolve(items),
    )
    const results = await Promise.allSettled([batches.call('a', 1), batches.call('a', 2)])
    expect(results.map(({ status }) => status)).toEqual(['rejected', waiting])
    expect(await batches.call('a', 3)).toBe(3)
  },
)
