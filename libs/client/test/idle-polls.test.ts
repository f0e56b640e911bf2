import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { IdlePolls } from '../src/requests/idle-polls.js'

beforeEach(() => void jest.useFakeTimers())

afterEach(() => void jest.useRealTimers())

test('a long poll ends with the previous ones, unless it would wait for less than five seconds', () => {
  const polls = new IdlePolls()
  const waitsMs = [0, 3000, 12_000, 1000, 1000].map((passedMs) => {
    jest.advanceTimersByTime(passedMs)
    return polls.join()
  })
  expect(waitsMs).toEqual([20_000, 17_000, 5000, 20_000, 19_000])
})

test('at most 128 long polls end together', () => {
  const polls = new IdlePolls()
  const ends = Array.from({ length: 300 }, () => {
    jest.advanceTimersByTime(10)
    return performance.now() + polls.join()
  })
  expect(Array.from(Map.groupBy(ends, (end) => end).values(), ({ length }) => length)).toEqual([128, 128, 44])
})
