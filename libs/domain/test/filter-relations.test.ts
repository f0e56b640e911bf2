import { expect, test } from '@jest/globals'
import { FilterMatcher, filtersCover, filtersOverlap, toFilterJson } from '../src/index.js'

const PATTERNS = ['a', { prefix: '' }, { prefix: 'a' }, ['b', { prefix: 'ab' }]]
const FIELDS = [...PATTERNS, ...PATTERNS.map((not) => ({ not }))]
const FILTERS = [
  undefined,
  ...[
    ...FIELDS.flatMap((field) => [{ key: field }, { key: field, headers: { type: 'a' } }]),
    { headers: { type: { not: 'a' } } },
  ].map((filter) => toFilterJson(filter)),
]
const MESSAGES = [null, '', 'a', 'ab', 'abc', 'ac', 'b', 'c'].flatMap((key) =>
  ['a', 'b'].map((type) => ({ key: key === null ? null : Buffer.from(key), headers: { type } })),
)
const CASES = FILTERS.map((filter) => ({
  filter,
  matched: MESSAGES.filter((message) => filter === undefined || new FilterMatcher(filter).matches(message)),
}))
const PAIRS = CASES.flatMap((a) => CASES.map((b) => [a, b] as const))

test('two filters overlap exactly if a message matches both', () => {
  expect(PAIRS.map(([a, b]) => filtersOverlap(a.filter, b.filter))).toEqual(
    PAIRS.map(([a, b]) => a.matched.some((message) => b.matched.includes(message))),
  )
})

test.each(CASES)(
  'two filters cover $filter exactly if they match all of its messages',
  ({ filter, matched }) => {
    expect(PAIRS.map(([a, b]) => filtersCover([a.filter, b.filter], filter))).toEqual(
      PAIRS.map(([a, b]) =>
        matched.every((message) => a.matched.includes(message) || b.matched.includes(message)),
      ),
    )
  },
)
