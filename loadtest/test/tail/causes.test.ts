import { expect, test } from '@jest/globals'
import { attribute, UNEXPLAINED } from '../../src/tail/causes.js'
import { goalsOf } from '../../src/tail/report.js'
import { SLOW_WRITE } from '../../src/tail/span.js'

const SLOW = [100, 200, 300, 400]
/** A job begins every 10 ms, and the slow ones outlast the starts of the next two. */
const JOBS = Array.from({ length: 500 }, (_, index) => ({
  fromMs: 10 * index,
  toMs: 10 * index + (SLOW.includes(index) ? 28 : 4),
}))

const span = (name: string, fromMs: number, lengthMs: number) => ({ name, fromMs, toMs: fromMs + lengthMs })

test('a slow job is blamed on the longest of the tasks that make jobs slow', () => {
  const { causes, slowJobs } = attribute(JOBS, [
    span('always running', 0, 5000),
    span('flush', 1025, 2),
    span('scrub', 1005, 5),
    span('scrub', 2005, 5),
    span(SLOW_WRITE, 2000, 28),
    span(SLOW_WRITE, 3000, 28),
    span('between two jobs', 3995, 5),
  ])
  expect(slowJobs.map(({ fromMs, cause }) => [fromMs, cause])).toEqual([
    [1000, 'scrub'],
    [2000, 'scrub'],
    [3000, SLOW_WRITE],
    [4000, UNEXPLAINED],
  ])
  expect(causes[0]).toEqual({ name: 'scrub', slowShare: 0.5, jobShare: 2 / 500, p50Ms: 28 })
})

test('a goal compares the systems within each round', () => {
  const rounds = (...p99sMs: number[]) => p99sMs.map((p99Ms) => ({ p50Ms: 5, p99Ms, p999Ms: 30, maxMs: 50 }))
  const all = new Map([
    ['sluice', rounds(10, 20, 30)],
    ['rabbitmq', rounds(2, 20, 10)],
  ] as const)
  expect(goalsOf(all, { beside: undefined }).map(({ ratio }) => ratio)).toEqual([3, 1, 4])
  expect(goalsOf(all, { beside: 'bulk' })).toMatchObject([{ ratio: 3, ratioMax: 1 }])
})
