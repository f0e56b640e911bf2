import { expect, test } from '@jest/globals'
import { median, quantile } from '../src/index.js'

test('a quantile is one of the values, whatever their order', () => {
  const values = [5, 10, 3, Infinity, 2]
  expect([0, 0.5, 0.8, 0.99, 1].map((share) => quantile(values, share))).toEqual([
    2,
    5,
    10,
    Infinity,
    Infinity,
  ])
  expect(values).toEqual([5, 10, 3, Infinity, 2])
})

test('the median of an even number of values is the lower middle one', () => {
  expect(median([30, 1, 2])).toBe(2)
  expect(median([10, 9, 100, 1])).toBe(9)
})

test('a quantile of no values is 0', () => {
  expect(quantile([], 0.99)).toBe(0)
})
