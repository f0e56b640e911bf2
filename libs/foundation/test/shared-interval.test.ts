import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { nextSharedTick, sharedInterval, toFullSecond } from '../src/shared-interval.js'

beforeEach(() => void jest.useFakeTimers())

afterEach(() => void jest.useRealTimers())

test('intervals that start at different times fire together, on one timer, until each is cancelled', () => {
  const fast: number[] = []
  const slow: number[] = []
  const cancelFast = sharedInterval(500, () => fast.push(performance.now()))
  jest.advanceTimersByTime(37)
  fast.length = 0
  const cancelSlow = sharedInterval(1000, () => slow.push(performance.now()))
  jest.advanceTimersByTime(2000)
  expect([fast.length, slow.length, jest.getTimerCount()]).toEqual([4, 2, 1])
  expect(fast).toEqual(expect.arrayContaining(slow))
  cancelFast()
  jest.advanceTimersByTime(1000)
  cancelSlow()
  expect([fast.length, slow.length, jest.getTimerCount()]).toEqual([4, 3, 0])
})

test('an interval of 500 ms follows the wall clock, and a shorter one has a random phase', () => {
  const phasesOf = (intervalMs: number): Set<number> => {
    const phases = new Set<number>()
    for (let count = 0; count < 20; count++) {
      jest.advanceTimersByTime(1237)
      const cancel = sharedInterval(intervalMs, () => phases.add(Date.now() % intervalMs))
      jest.advanceTimersByTime(intervalMs)
      cancel()
    }
    return phases
  }
  expect([...phasesOf(500)]).toEqual([0])
  expect(phasesOf(100).size).toBeGreaterThan(1)
})

test('the delays of a deferred interval account for all its skipped runs, whatever its phase', () => {
  const totals = new Set<number>()
  for (let count = 0; count < 200; count++) {
    jest.advanceTimersByTime(1237)
    let total = 0
    const cancel = sharedInterval(
      20,
      (lateMs) => (total += 1 + Math.floor(lateMs / 20)),
      () => true,
    )
    jest.advanceTimersToNextTimer()
    total = 0
    jest.advanceTimersToNextTimer()
    cancel()
    totals.add(total)
  }
  expect([...totals]).toEqual([50])
})

test('a wait is shortened to a full second, or extended by at most 100 ms', () => {
  const waitsMs = [0, 3, 899, 900].map((nowMs) => {
    jest.setSystemTime(nowMs)
    return toFullSecond(2000)
  })
  expect(waitsMs).toEqual([2000, 1997, 1101, 2100])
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

test('a deferrable interval runs with the others, or else once a second', () => {
  let isDeferrable = true
  const run = jest.fn()
  const countRuns = (): number => {
    jest.advanceTimersToNextTimer()
    run.mockClear()
    jest.advanceTimersByTime(3000)
    return run.mock.calls.length
  }
  const cancel = sharedInterval(100, run, () => isDeferrable)
  expect(countRuns()).toBe(3)
  const cancelOther = sharedInterval(500, () => undefined)
  expect(countRuns()).toBe(6)
  isDeferrable = false
  expect(countRuns()).toBe(30)
  cancel()
  cancelOther()
})

test('a wait for the next tick ends with it or with its signal, and leaves no timer', async () => {
  const stop = new AbortController()
  const waits = [nextSharedTick(100), nextSharedTick(60_000, stop.signal)]
  jest.advanceTimersToNextTimer()
  stop.abort()
  await Promise.all([...waits, nextSharedTick(100, stop.signal)])
  expect(jest.getTimerCount()).toBe(0)
})

test.each([
  { others: 'another interval', intervalsMs: [300] },
  { others: 'no other interval', intervalsMs: [] },
])(
  'with $others, consecutive waits end once per tick, even if the timer fires early',
  async ({ intervalsMs }) => {
    const cancels = intervalsMs.map((intervalMs) => sharedInterval(intervalMs, () => undefined))
    const exactNow = performance.now.bind(performance)
    let lagMs = 0
    const now = jest.spyOn(performance, 'now').mockImplementation(() => exactNow() - lagMs)
    const endsMs: number[] = []
    while (endsMs.length < 10) {
      const wait = nextSharedTick(100).then(() => endsMs.push(performance.now()))
      // The clock loses time while the timer is set, so the timer fires before the tick is due.
      lagMs++
      jest.advanceTimersToNextTimer()
      await wait
    }
    now.mockRestore()
    for (const cancel of cancels) cancel()
    expect(endsMs.slice(1).map((endMs, i) => endMs - endsMs[i]!)).toEqual(Array(9).fill(100))
  },
)
