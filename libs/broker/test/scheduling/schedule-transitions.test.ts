import { expect, test } from '@jest/globals'
import type { ScheduledMessage } from '@sluice/domain'
import { redefined } from '../../src/scheduling/schedule-transitions.js'

const NOW = Date.UTC(2030, 0, 7, 12, 30)
const OVERDUE_AT = Date.UTC(2030, 0, 7, 9)
const NEXT_AT = Date.UTC(2030, 0, 7, 13)

const hourly = (timeZone: string, dueAt: number): ScheduledMessage => ({
  dueAt,
  name: 'hourly',
  key: null,
  value: new Uint8Array(),
  details: { recurrence: { cron: '0 * * * *', timeZone, missed: 'all' }, progress: {} },
})

test.each([
  ['+00:00', 'UTC'],
  ['UTC', '+00:00'],
  ['Etc/GMT-3', '+03:00'],
  ['+05:30', 'Asia/Kolkata'],
])(
  'a schedule that was stored with the zone %s keeps its overdue tick if it is set with %s',
  (before, after) => {
    expect(redefined(hourly(before, OVERDUE_AT), hourly(after, NEXT_AT), NOW).dueAt).toBe(OVERDUE_AT)
  },
)

test.each(['Asia/Tokyo', '+09:00'])('a schedule that moves to the zone %s is planned from now', (zone) => {
  expect(redefined(hourly('UTC', OVERDUE_AT), hourly(zone, NEXT_AT), NOW).dueAt).toBe(NEXT_AT)
})

test('a schedule that moves to a zone with the same offset only in summer gets its tick in winter', () => {
  const twiceAYear = (timeZone: string, dueAt: number): ScheduledMessage => ({
    ...hourly(timeZone, dueAt),
    details: { recurrence: { cron: '0 14 7 1,7 *', timeZone, missed: 'all' }, progress: {} },
  })
  const known = twiceAYear('+02:00', Date.UTC(2030, 6, 7, 12))
  expect(redefined(known, twiceAYear('Europe/Berlin', NEXT_AT), NOW).dueAt).toBe(NEXT_AT)
})
