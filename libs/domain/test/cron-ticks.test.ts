// The oracle reads a zone's clock through `Intl` at every step, and uses neither `Temporal` nor the cron library.
import { expect, test } from '@jest/globals'
import { type Random, SeededRandom } from '@sluice/foundation'
import { nextTick } from '../src/index.js'

/** Every offset, transition and tick in these tests is a multiple of it. */
const STEP_MS = 15 * 60_000
const DAY_MS = 86_400_000
const SEED_COUNT = 30

interface Pattern {
  readonly cron: string
  readonly followsElapsedTime: boolean
  matches(localMs: number): boolean
}

interface Reading {
  readonly at: number
  readonly localMs: number
}

/** Reads the clock from two days before a date until three days after it. */
function readingsAround(date: string, timeZone: string): Reading[] {
  const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' })
  return Array.from({ length: (5 * DAY_MS) / STEP_MS }, (_, step) => {
    const at = Date.parse(date) - 2 * DAY_MS + step * STEP_MS
    return { at, localMs: Date.parse(`${clock.format(at).replace(' ', 'T')}Z`) }
  })
}

function randomPattern(random: Random): Pattern {
  const someOf = (values: readonly number[]): number[] => {
    const chosen = values.filter(() => random.below(2) === 0)
    return chosen.length > 0 ? chosen : someOf(values)
  }
  const minutes = someOf([0, 15, 30, 45])
  const hours = someOf([0, 1, 2, 3, 12, 23])
  const hourStep = random.below(3) === 0 ? 1 + random.below(3) : undefined
  const weekdays = random.below(3) === 0 ? someOf([0, 1, 2, 3, 4, 5, 6]) : undefined
  return {
    cron: `${minutes.join()} ${hourStep ? `*/${hourStep}` : hours.join()} * * ${weekdays?.join() ?? '*'}`,
    followsElapsedTime: hourStep !== undefined,
    matches(localMs) {
      const local = new Date(localMs)
      const hour = local.getUTCHours()
      return (
        minutes.includes(local.getUTCMinutes()) &&
        (hourStep ? hour % hourStep === 0 : hours.includes(hour)) &&
        (weekdays?.includes(local.getUTCDay()) ?? true)
      )
    },
  }
}

/** A time of day ticks when the clock first reaches or passes it. Elapsed time ticks whenever the clock shows a match. */
function expectedTicks(pattern: Pattern, readings: readonly Reading[]): number[] {
  const ticks: number[] = []
  let unreachedMs = readings[0]!.localMs
  for (const { at, localMs } of readings) {
    let hasReachedMatch = false
    for (; unreachedMs <= localMs; unreachedMs += STEP_MS) hasReachedMatch ||= pattern.matches(unreachedMs)
    if (pattern.followsElapsedTime ? pattern.matches(localMs) : hasReachedMatch) ticks.push(at)
  }
  return ticks
}

test.each([
  ['Europe/Berlin', '2027-03-28', 1],
  ['Europe/Berlin', '2027-10-31', -1],
  ['Europe/Berlin', '2999-10-27', -1],
  ['Antarctica/Troll', '2027-03-28', 2],
  ['Antarctica/Troll', '2027-10-31', -2],
  ['Australia/Lord_Howe', '2027-10-03', 0.5],
  ['Australia/Lord_Howe', '2027-04-04', -0.5],
  ['Pacific/Chatham', '2027-04-04', -1],
  ['America/Santiago', '2027-09-05', 1],
  ['America/Santiago', '2027-04-04', -1],
  ['America/Havana', '2027-11-07', -1],
  ['Pacific/Apia', '2011-12-30', 24],
  ['Pacific/Kwajalein', '1993-08-21', 24],
  ['Pacific/Kwajalein', '1969-09-30', -23],
  ['+02:00', '2027-03-28', 0],
  ['-09:30', '2027-12-31', 0],
  ['+23:45', '2028-02-29', 0],
])(
  'in %s around %s, when the clocks move by %d hours, random patterns tick as the oracle says',
  (timeZone, date, hours) => {
    const readings = readingsAround(date, timeZone)
    const [first, last] = [readings[0]!, readings.at(-1)!]
    expect(last.localMs - last.at - (first.localMs - first.at)).toBe(hours * 3_600_000)
    for (let seed = 0; seed < SEED_COUNT; seed++) {
      const random = new SeededRandom(Date.parse(date) / DAY_MS + seed)
      const pattern = randomPattern(random)
      const { cron } = pattern
      const ticks = expectedTicks(pattern, readings)
      // The search starts at each tick, just before it, and at any time. Beyond the readings, the oracle knows no tick.
      const anyTimes = Array.from({ length: 20 }, () => first.at + DAY_MS + random.below(3 * DAY_MS))
      const starts = [
        ...ticks.filter((at) => Math.abs(at - Date.parse(date)) <= DAY_MS).flatMap((at) => [at - 1, at]),
        ...anyTimes,
      ]
      const wrong = starts.flatMap((after) => {
        const expected = ticks.find((at) => at > after)
        const actual = nextTick({ cron, timeZone, missed: 'one' }, after)!
        return (expected === undefined ? actual > last.at : actual === expected)
          ? []
          : { seed, cron, after, expected, actual }
      })
      expect(wrong).toEqual([])
    }
  },
)
