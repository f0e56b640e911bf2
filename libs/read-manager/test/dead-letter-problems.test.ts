import { expect, test } from '@jest/globals'
import { type FilterJson, FilterMatcher } from '@sluice/domain'
import { deadLetterProblem } from '../src/stats/problems/dead-letter-problems.js'

test('the filter that health recommends tells an expired job from a handler that failed with "expired"', () => {
  const letters = { topic: 'codes.dead', count: 1, newestAgeMs: 0, groups: [], expiredCount: 1 }
  const [filter] = /\{.*\}/.exec(deadLetterProblem(letters)!.detail)!
  const matcher = new FilterMatcher(filter as FilterJson)
  const matches = (headers: Record<string, string>): boolean =>
    matcher.matchesRecord({
      timestamp: 0,
      key: null,
      value: null,
      headers: Object.entries(headers).map(([key, value]) => ({ key, value: Buffer.from(value) })),
    })
  const error = { 'dead-letter-error': 'expired' }
  expect(matches({ 'dead-letter-error': 'smtp down' })).toBe(true)
  expect(matches(error)).toBe(true)
  expect(matches({ ...error, 'dead-letter-expired-at': '2030-01-01T12:00:00.000Z' })).toBe(false)
})
