import { expect, test } from '@jest/globals'
import { InvariantError } from '@sluice/foundation'
import { Pace } from '../src/pace.js'

test.each([2, 25, 100])('work takes %i percent of the time', (percent) => {
  expect((100 * 30) / (30 + new Pace({ percent }).pauseMsAfter(30))).toBe(percent)
})

test('a pause is no longer than its bound', () => {
  expect(new Pace({ percent: 10, pauseMsMax: 500 }).pauseMsAfter(100)).toBe(500)
})

test.each([0, 101, Number.NaN])('a share of %d percent is rejected', (percent) => {
  expect(() => new Pace({ percent })).toThrow(InvariantError)
})
