import { expect, test } from '@jest/globals'
import { AppendClock, toClusterTime } from '../../src/replica/append-clock.js'

test('append times advance at half speed until a slightly earlier clock has caught up', () => {
  const clock = { wall: 10_000, passed: 0 }
  const appends = new AppendClock({ now: () => clock.wall, monotonic: () => clock.passed })
  const after = (ms: number): number => {
    clock.wall += ms
    clock.passed += ms
    return appends.read(0)
  }
  expect(after(0)).toBe(10_000)
  clock.wall -= 1000
  expect([after(1), after(1), after(998), after(1000), after(1000)]).toEqual([
    10_000, 10_001, 10_500, 11_000, 12_000,
  ])
})

const DAY = 86_400_000
const NOW = Date.UTC(2030, 0, 1)

function start(): { time: { passed: number }; appends: AppendClock } {
  const time = { passed: 0 }
  return {
    time,
    appends: new AppendClock({ now: () => NOW + Math.floor(time.passed), monotonic: () => time.passed }),
  }
}

test.each([0.25, 1.5, 3000])(
  'a day ahead, a clock that is read every %d ms loses 1%%, and catches up',
  (gapMs) => {
    const { time, appends } = start()
    for (; time.passed < 3000; time.passed += gapMs) appends.read(NOW + DAY)
    expect(appends.read(NOW + DAY)).toBeCloseTo(NOW + DAY + 2970, -1)
    time.passed = 100 * DAY
    expect(appends.read(NOW + DAY)).toBe(NOW + 100 * DAY)
    expect(appends.lead(NOW + DAY)).toBeUndefined()
  },
)

test('times from before, during and after an error convert to cluster times, also days later', () => {
  const { time, appends } = start()
  appends.read(NOW + DAY)
  time.passed = 10_000
  const times = [NOW - 500_000, NOW + DAY - 1000, appends.read(NOW + DAY)]
  time.passed = 3 * DAY
  expect(times.map((ms) => toClusterTime(ms, appends.lead(NOW + DAY)) - NOW)).toEqual([
    -500_000, -1000, 10_000,
  ])
})

test('a new leader counts the time since the last command, and no earlier time', () => {
  const { time, appends } = start()
  appends.read(NOW + DAY)
  time.passed = 50_000
  appends.noteLogged()
  time.passed = 60_000
  appends.resume(NOW + DAY)
  expect(appends.read(NOW + DAY)).toBe(NOW + DAY + 9900)
})

test('times from before and during an error keep their age through a second error and its correction', () => {
  const time = { passed: 0, errorMs: 0 }
  const now = (): number => NOW + time.passed + time.errorMs
  const appends = new AppendClock({ now, monotonic: () => time.passed })
  const ages = (errorMs: number): number[] => {
    Object.assign(time, { passed: time.passed + 100_000, errorMs })
    const lead = appends.lead(NOW + 2 * DAY)
    return [NOW - 500_000, NOW + 2 * DAY].map((ms) => Math.round((now() - toClusterTime(ms, lead)) / 1000))
  }
  appends.read(NOW + 2 * DAY)
  expect([ages(0), ages(-2 * DAY), ages(0)]).toEqual([
    [600, 100],
    // The append clock loses 1%.
    [700, 198],
    [800, 297],
  ])
})
