import { expect, test } from '@jest/globals'
import { type LeaderFault, missedGoals } from '../../src/drills/gaps/leader-drill.js'

const FAULT: LeaderFault = 'kill'

test('gaps below both goals miss nothing', () => {
  expect(missedGoals(FAULT, [3999, 1999, 100])).toEqual([])
})

test('each missed goal is reported separately, with its fault', () => {
  expect(missedGoals(FAULT, [2000, 2000, 100])).toEqual(['kill: the median gap is 2000 ms'])
  expect(missedGoals('pause', [100, 100, 4000])).toEqual(['pause: the longest gap is 4000 ms'])
})
