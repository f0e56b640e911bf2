import { expect, test } from '@jest/globals'
import { RepairAttempts } from '../../src/repair/repair-attempts.js'

/** Returns the seconds between the first repairs of a table that is reported at this interval. */
function pauses(intervalSeconds: number, failure?: string): readonly number[] {
  let seconds = 0
  const attempts = new RepairAttempts({ monotonic: () => seconds * 1000 })
  const times: number[] = []
  for (; times.length < 13; seconds += intervalSeconds) {
    if (attempts.reasonToStop('topics') !== undefined) continue
    attempts.record('topics', { failure })
    times.push(seconds)
  }
  return times.slice(1).map((time, index) => time - times[index]!)
}

const STOPPED = [1, 2, 4, 8, 16, 32, 60, 60].map((minutes) => minutes * 60)

test('a repair stops if the damage returns at once', () => {
  expect(pauses(1)).toEqual([1, 1, 1, 1, ...STOPPED])
})

test('a repair that fails its check stops, however slow its retries are', () => {
  expect(pauses(30, 'still damaged')).toEqual([30, 30, 30, 30, ...STOPPED])
})

test('damage that returns later is always repaired', () => {
  expect(new Set(pauses(11))).toEqual(new Set([11]))
})
