import { expect, test } from '@jest/globals'
import { nextTurn, SharedRun } from '@sluice/foundation'

function countedRuns(failingRun?: number): SharedRun<number> {
  let count = 0
  return new SharedRun(async () => {
    const run = ++count
    await nextTurn()
    if (run === failingRun) throw new Error('failed')
    return run
  })
}

test('callers that arrive during a run share the next one, and a later caller starts another', async () => {
  const runs = countedRuns()
  expect(await Promise.all([runs.ask(), runs.ask(), runs.ask()])).toEqual([1, 2, 2])
  expect(await runs.ask()).toBe(3)
})

test('a failed run does not fail the callers that wait for the next one', async () => {
  const runs = countedRuns(1)
  const results = await Promise.allSettled([runs.ask(), runs.ask()])
  expect(results).toMatchObject([{ reason: { message: 'failed' } }, { value: 2 }])
})
