import { expect, test } from '@jest/globals'
import { planClean } from '../src/compat/cleaning.js'
import { finishedAt, idsOf, jobAt, only } from './job-statuses.js'

test('the oldest waiting jobs are selected, and reading stops at the limit', async () => {
  const jobs = only([jobAt('a', 10), jobAt('b', 99), jobAt('c', 20)])
  const { selected, hiddenBefore } = await planClean(jobs, { type: 'wait', time: 20, limit: 2 })
  expect([idsOf(selected), hiddenBefore]).toEqual(['ac', undefined])
})

test('the most urgent prioritised jobs are selected, and the oldest among equals', async () => {
  const jobs = [-5, -2, -9, -2, -7, -2, -1].map((priority, index) =>
    jobAt(String(index), index, { priority }),
  )
  expect(idsOf((await planClean(jobs, { type: 'prioritized', time: 9, limit: 2 })).selected)).toBe('61')
  expect(idsOf((await planClean(jobs, { type: 'prioritized', time: 5, limit: 2 })).selected)).toBe('13')
})

test('the oldest failed jobs are selected from a long list, and hide no completed job', async () => {
  const jobs = finishedAt(90, 80, 70, 60, 50, 40, 30, 20, 10)
  const { selected, hiddenBefore } = await planClean(jobs, { type: 'failed', time: 90, limit: 2 })
  expect([idsOf(selected), hiddenBefore]).toEqual(['ih', undefined])
})

test.each([
  ['every old job', [30, 20, 10], 20, Infinity, 'cb', 21],
  ['the jobs before the first that is kept', [30, 20, 10], 30, 2, 'cb', 30],
  ['no job of the millisecond in which the limit falls', [20, 20, 10], 30, 2, 'cb', 20],
  ['nothing if no job is old enough', [30], 20, 2, '', undefined],
])('the cutoff for completed jobs hides %s', async (_name, times, time, limit, ids, cutoff) => {
  const { selected, hiddenBefore } = await planClean(finishedAt(...times), { type: 'completed', time, limit })
  expect([idsOf(selected), hiddenBefore]).toEqual([ids, cutoff])
})
