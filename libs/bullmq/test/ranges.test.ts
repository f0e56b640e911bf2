import { expect, test } from '@jest/globals'
import { countToRead, rangeOf, selectRange } from '../src/rules/ranges.js'

const IDS = ['a', 'b', 'c', 'd']

test.each([
  [0, -1, 'abcd'],
  [0, 0, 'a'],
  [1, 2, 'bc'],
  [-2, -1, 'cd'],
  [0, -2, 'abc'],
  [2, 99, 'cd'],
  [3, 1, ''],
])('the range from %i to %i is "%s"', (start, end, expected) => {
  expect(rangeOf(IDS, start, end).join('')).toBe(expected)
})

test.each([
  ['waiting', true, 2, 'ba'],
  ['wait', false, 2, 'ab'],
  ['active', true, 2, 'ba'],
  ['active', false, Infinity, 'dc'],
  ['delayed', true, 2, 'ab'],
  ['delayed', false, Infinity, 'dc'],
  ['prioritized', true, 2, 'ab'],
  ['prioritized', false, Infinity, 'dc'],
  ['completed', true, Infinity, 'dc'],
  ['failed', false, 2, 'ab'],
])(
  'the first two %s jobs (ascending: %s) need a read of %d jobs, and are "%s"',
  (type, isAscending, count, ids) => {
    const range = { start: 0, end: 1, isAscending }
    expect(countToRead(type, range)).toBe(count)
    expect(selectRange(type, Object.freeze([...IDS]), range).join('')).toBe(ids)
  },
)

test('a negative index needs the whole list', () => {
  expect(countToRead('waiting', { start: -2, end: 5, isAscending: true })).toBe(Infinity)
  expect(countToRead('waiting', { start: 0, end: -1, isAscending: true })).toBe(Infinity)
})
