import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { sharedInterval } from '../src/shared-interval.js'

beforeEach(() => void jest.useFakeTimers())

afterEach(() => void jest.useRealTimers())

test('intervals that start at different times fire together, on one timer, until each is cancelled', () => {
  const fast: number[] = []
  const slow: number[] = []
  const cancelFast = sharedInterval(100, () => fast.push(performance.now()))
  jest.advanceTimersByTime(37)
  fast.length = 0
  const cancelSlow = sharedInterval(500, () => slow.push(performance.now()))
  jest.advanceTimersByTime(2000)
  expect([fast.length, slow.length, jest.getTimerCount()]).toEqual([20, 4, 1])
  expect(fast).toEqual(expect.arrayContaining(slow))
  cancelFast()
  jest.advanceTimersByTime(1000)
  cancelSlow()
  expect([fast.length, slow.length, jest.getTimerCount()]).toEqual([20, 6, 0])
})

test('after a stall, an interval runs once and reports its delay', () => {
  const delays: number[] = []
  const cancel = sharedInterval(100, (lateMs) => delays.push(lateMs))
  jest.advanceTimersToNextTimer()
  const stall = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 1000)
  jest.advanceTimersByTime(150)
  stall.mockRestore()
  cancel()
  expect(delays).toEqual([0, 900])
})
