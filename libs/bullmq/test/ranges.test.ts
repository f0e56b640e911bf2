import { expect, test } from '@jest/globals'
import { rangeOf, readRange } from '../src/rules/ranges.js'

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

/** Reads a range of `IDS`, and records each read. */
async function read(start: number, end: number, isAscending: boolean) {
  const reads: unknown[] = []
  const ids = await readRange({ start, end, isAscending }, (...part) => {
    reads.push(part)
    return Promise.resolve((part[0] ? IDS : IDS.toReversed()).slice(part[1], part[2]))
  })
  return { ids, reads }
}

test.each([true, false])('every range is read as Redis selects it (ascending: %s)', async (isAscending) => {
  for (let start = -6; start <= 6; start++)
    for (let end = -6; end <= 6; end++)
      expect((await read(start, end, isAscending)).ids).toEqual(
        rangeOf(isAscending ? IDS : IDS.toReversed(), start, end),
      )
})

test('a range is read from the end that its indexes count from', async () => {
  expect((await read(1, 2, true)).reads).toEqual([[true, 1, 3]])
  expect((await read(-2, -1, true)).reads).toEqual([[false, 0, 2]])
})

test('numeric strings are indexes too', async () => {
  const reading = readRange({ start: '0', end: '1', isAscending: true }, (_, start, end) =>
    Promise.resolve(IDS.slice(start, end)),
  )
  expect([await reading, rangeOf(IDS, '0', '1'), rangeOf(IDS, '2', '-1')].map((ids) => ids.join(''))).toEqual(
    ['ab', 'ab', 'cd'],
  )
})
