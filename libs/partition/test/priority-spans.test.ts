import { expect, test } from '@jest/globals'
import { PRIORITY_SPANS_MAX, PrioritySpans } from '../src/priority-spans.js'

test('adjacent batches share a span, which lasts until the log start has passed it', () => {
  const spans = new PrioritySpans()
  for (const from of [2, 4, 8]) spans.add(from, from + 2)
  expect([0, 5, 6, 10].map((offset) => spans.next(offset)?.from)).toEqual([2, 2, 8, undefined])
  expect(spans.drain()).toHaveLength(2)
  spans.trim(5)
  expect(spans.drain()).toBeUndefined()
  spans.trim(10)
  expect(spans.drain()).toEqual([])
})

test('at the limit, the two closest spans are merged', () => {
  const spans = new PrioritySpans()
  for (let i = 0; i <= PRIORITY_SPANS_MAX; i++) spans.add(10 * i, 10 * i + (i === 7 ? 9 : 1))
  spans.checkConsistency()
  expect(spans.snapshot()).toHaveLength(PRIORITY_SPANS_MAX)
  expect(spans.next(61)).toEqual({ from: 70, to: 81 })
})
