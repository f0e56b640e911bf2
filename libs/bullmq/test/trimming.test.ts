import { expect, test } from '@jest/globals'
import { keepOf, keepsNothing, needsTrim } from '../src/rules/keep.js'
import { completedCutoffOf, discardAgeMsOf, failedBeyondCount } from '../src/compat/trimming.js'
import { finishedAt, idsOf, only } from './job-statuses.js'

test.each([
  [undefined, false, false],
  [false, false, false],
  [true, true, false],
  [0, true, false],
  [5, false, true],
  [{ age: 60 }, false, true],
  [{ age: 0 }, true, true],
  [{ count: 0, age: 60 }, true, false],
])('the option %j removes its own job (%s), and other jobs (%s)', (option, removesOwn, removesOthers) => {
  expect([keepsNothing(keepOf(option)), needsTrim(keepOf(option))]).toEqual([removesOwn, removesOthers])
})

test("a failed job's age counts until the trim's job finished", () => {
  expect(discardAgeMsOf({ age: 2 }, { time: 1000, now: 1500 })).toBe(2500)
  expect(discardAgeMsOf({ age: 2 }, { time: 1500, now: 1000 })).toBe(2000)
  expect(discardAgeMsOf({ count: 2 }, { time: 1000, now: 1500 })).toBeUndefined()
})

test("jobs that finished after the trim's job do not count", async () => {
  const jobs = finishedAt(50, 40, 30, 20, 10)
  expect(idsOf(await failedBeyondCount(jobs, { count: 2 }, 40))).toBe('de')
  expect(await completedCutoffOf(only(jobs), { count: 2 }, 40)).toBe(30)
})

test('one trim discards at most 10,000 failed jobs', async () => {
  const jobs = finishedAt(...Array.from({ length: 10_005 }, () => 1))
  expect(await failedBeyondCount(only(jobs), { count: 1 }, 1)).toHaveLength(10_000)
})

test('the stricter of count and age hides completed jobs', async () => {
  const jobs = finishedAt(9000, 5000, 1000)
  expect(await completedCutoffOf(jobs, { count: 2, age: 1 }, 9000)).toBe(8000)
  expect(await completedCutoffOf(jobs, { count: 2, age: 7 }, 9000)).toBe(5000)
  expect(await completedCutoffOf(jobs, { count: 4 }, 9000)).toBe(0)
})

test.each([undefined, -1, Number.MAX_SAFE_INTEGER])('the count %s reads no job', async (count) => {
  expect(await failedBeyondCount(only([]), { count }, 9000)).toEqual([])
  expect(await completedCutoffOf(only([]), { count, age: 1 }, 9000)).toBe(8000)
})
