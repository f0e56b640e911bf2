import { expect, test } from '@jest/globals'
import {
  countMissedTicks,
  newestMissedTick,
  type Recurrence,
  type ScheduledMessage,
  tickAfter,
} from '../src/index.js'

type ScheduleProgress = ScheduledMessage['details']['progress']

const HOUR_MS = 3_600_000
const DUE_AT = Date.UTC(2027, 2, 26)

function tickOf(recurrence: Partial<Recurrence>, progress?: ScheduleProgress): ScheduledMessage {
  return {
    dueAt: DUE_AT,
    name: 'rsync',
    key: null,
    value: Buffer.alloc(0),
    details: { recurrence: { cron: '@hourly', timeZone: 'UTC', missed: 'one', ...recurrence }, progress },
  }
}

const countOf = (tick: ScheduledMessage, now: number): number =>
  countMissedTicks(tick, now).reduce((sum, count) => sum + count, 0)

test.each<[string, Partial<Recurrence>, ScheduleProgress, number]>([
  ['the newest tick', {}, {}, 5],
  ["only itself with missed: 'all'", { missed: 'all' }, {}, 0],
  ["only itself with missed: 'none'", { missed: 'none' }, {}, 0],
  ['no tick after the end', { endAt: DUE_AT + 3 * HOUR_MS - 1 }, {}, 2],
  ['a tick exactly at the end', { endAt: DUE_AT + 3 * HOUR_MS }, {}, 3],
  ['only itself if the limit allows no further tick', { limit: 3 }, { tickCount: 2 }, 0],
  ['the newest tick if the schedule continues after it', { limit: 3 }, { tickCount: 1 }, 5],
  ['the newest tick of an interval', { everyMs: 2 * HOUR_MS }, { anchorAt: DUE_AT - 4 * HOUR_MS }, 4],
])('a message that is 5.5 hours late stands for %s', (_, recurrence, progress, hours) => {
  expect(newestMissedTick(tickOf(recurrence, progress), DUE_AT + 5.5 * HOUR_MS)).toBe(
    DUE_AT + hours * HOUR_MS,
  )
  expect(countOf(tickOf(recurrence, progress), DUE_AT + 5.5 * HOUR_MS)).toBe(
    (hours * HOUR_MS) / (recurrence.everyMs ?? HOUR_MS),
  )
})

// Berlin skips an hour on 28 March 2027.
test.each(['0 1 * * *', '0,30 1,2 * * *', '0 1,9-11 * * MON,FRI'])(
  'the search finds each tick of %s from its time until the next one',
  (cron) => {
    const tick = tickOf({ cron, timeZone: 'Europe/Berlin' })
    let at = DUE_AT
    for (let count = 0; count < 12; count++) {
      const next = tickAfter(tick, at)
      expect([newestMissedTick(tick, at), newestMissedTick(tick, next - 1)]).toEqual([at, at])
      at = next
    }
  },
)

test('the search does not visit the 30 million ticks of a year', () => {
  const now = DUE_AT + 365 * 24 * HOUR_MS
  expect(newestMissedTick(tickOf({ cron: '* * * * * *' }), now + 999)).toBe(now)
})

test('the count takes one step for each day', () => {
  const counts = [...countMissedTicks(tickOf({ cron: '* * * * * *' }), DUE_AT + 365 * 24 * HOUR_MS - 1)]
  expect([counts.length, counts.reduce((sum, count) => sum + count)]).toEqual([365, 365 * 86_400 - 1])
})

// The clocks change within two days of each start: by an hour, by half an hour, and at midnight.
test.each([
  ['Europe/Berlin', '2027-03-27'],
  ['Europe/Berlin', '2027-10-30'],
  ['Australia/Lord_Howe', '2027-04-02'],
  ['Australia/Lord_Howe', '2027-10-01'],
  ['America/Havana', '2027-03-13'],
  ['America/Santiago', '2027-04-02'],
  ['America/Nuuk', '2027-03-26'],
])('in %s from %s, the count grows by one at each tick', (timeZone, date) => {
  for (const cron of [
    '15,45 * * * *',
    '0,20,40 0-3,23 * * *',
    '10,50 30 2,23 * * SAT,SUN',
    '30 23 * * SAT',
  ]) {
    const first = tickOf({ cron, timeZone })
    const tick = { ...first, dueAt: tickAfter(first, Date.parse(date)) }
    for (let count = 0, at = tick.dueAt; at < tick.dueAt + 60 * HOUR_MS; count++) {
      const next = tickAfter(tick, at)
      expect([cron, countOf(tick, at), countOf(tick, next - 1)]).toEqual([cron, count, count])
      at = next
    }
  }
})
