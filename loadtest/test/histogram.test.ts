import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { histogramOf } from '../src/histogram.js'

test('a histogram counts every value once, in the bucket that holds it', async () => {
  const times = fc.array(fc.double({ min: 0.001, max: 60_000, noNaN: true }), { minLength: 1 })
  await fc.assert(
    fc.property(times, (values) => {
      for (const { fromMs, toMs, count } of histogramOf(values))
        expect(values.filter((value) => value >= fromMs && value < toMs)).toHaveLength(count)
      expect(histogramOf(values).reduce((sum, { count }) => sum + count, 0)).toBe(values.length)
    }),
  )
})

test('the buckets of a histogram have no gaps, and begin and end with values', () => {
  const buckets = histogramOf([1, 100])
  expect(buckets[0]).toMatchObject({ fromMs: 1, count: 1 })
  expect(buckets.at(-1)?.count).toBe(1)
  for (const [index, { toMs }] of buckets.slice(0, -1).entries())
    expect(buckets[index + 1]!.fromMs).toBe(toMs)
})

test('a histogram without values is empty, and a latency of zero has a bucket', () => {
  expect(histogramOf([])).toEqual([])
  expect(histogramOf([0])).toMatchObject([{ count: 1 }])
})
