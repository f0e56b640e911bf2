import { expect, test } from '@jest/globals'
import { cronOf, timeZoneOf } from '../src/rules/repeat.js'

const SEEDS = Array.from({ length: 500 }, (_, index) => `reports/${index}`)

test.each([
  ['@weekdays', '0 0 * * 1-5'],
  ['@daily', '@daily'],
  ['0 9 * * THU', '0 9 * * THU'],
  ['*/90 * * * *', '0 * * * *'],
  ['*/60  * * * *', '*/60  * * * *'],
  ['9 * * 1', '* 9 * * 1'],
])('the pattern %s is the cron expression %s', (pattern, cron) => {
  expect(cronOf(pattern, 'seed')).toBe(cron)
})

test.each([
  ['0 H * * *', 1, 0, 23],
  ['0 0 0 H * *', 3, 1, 28],
  ['H(10-14) 3 * * THU', 0, 10, 14],
  ['H/15 * * * *', 0, 0, 14],
  ['H(30-50)/5 * * * *', 0, 30, 34],
])('H in %s takes each allowed value, and no other', (pattern, field, min, max) => {
  const values = new Set(SEEDS.map((seed) => parseInt(cronOf(pattern, seed).split(' ')[field]!)))
  expect([Math.min(...values), Math.max(...values), values.size]).toEqual([min, max, max - min + 1])
})

test('H keeps its step and its end, and depends only on the seed', () => {
  expect(cronOf('H(30-50)/5 H * * THU', 'a')).toMatch(/^3\d-50\/5 \d+ \* \* THU$/)
  expect(cronOf('H H H * *', 'a')).toBe(cronOf('H H H * *', 'a'))
})

test.each([
  [undefined, 'Europe/Oslo'],
  ['local', 'Europe/Oslo'],
  ['Asia/Tokyo', 'Asia/Tokyo'],
  ['UTC+3', '+03:00'],
  ['utc-08:00', '-08:00'],
  ['UTC+5:30', '+05:30'],
  ['UTC-0:17', '-00:17'],
  ['UTC-0', 'UTC'],
  ['UTC+3:75', 'UTC+3:75'],
])('the tz %s is the time zone %s', (tz, timeZone) => {
  expect(timeZoneOf(tz, { name: 'Europe/Oslo', offsetMinutes: -60 })).toBe(timeZone)
})

test.each([
  ['GMT', '+00:00', 0, 'UTC'],
  ['', 'Etc/Unknown', 0, 'UTC'],
  ['GMT+2', '+02:00', 120, '-02:00'],
  ['JST-9', undefined, -540, '+09:00'],
  [':/usr/share/zoneinfo/Asia/Kolkata', undefined, -330, '+05:30'],
  [':/usr/share/zoneinfo/America/St_Johns', undefined, 210, '-03:30'],
  ['GMT+13', '+13:00', 780, '-13:00'],
  ['GMT+2:10', '+02:10', 130, '-02:10'],
])('with TZ=%s, the local zone has the offset that Date applies', (_, name, offsetMinutes, timeZone) => {
  expect(timeZoneOf(undefined, { name, offsetMinutes })).toBe(timeZone)
})
