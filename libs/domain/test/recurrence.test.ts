import { expect, test } from '@jest/globals'
import { checkRecurrence, nextTick, recurrenceWarnings } from '../src/index.js'

function ticks(cron: string, timeZone: string, after: string, count: number): string[] {
  let ms = Date.parse(after)
  return Array.from({ length: count }, () => {
    ms = nextTick({ cron, timeZone, missed: 'one' }, ms)!
    return new Date(ms).toISOString().slice(5, 16)
  })
}

// Berlin skips 02:00 to 03:00 at 01:00 UTC on 28 March 2027, and repeats that hour from 01:00 UTC on 31 October.
test.each([
  [
    'a skipped time fires at the end of the gap',
    '30 2 * * *',
    '2027-03-27T12:00Z',
    ['03-28T01:00', '03-29T00:30'],
  ],
  [
    'an interval continues across the gap',
    '*/30 * * * *',
    '2027-03-28T00:10Z',
    ['03-28T00:30', '03-28T01:00', '03-28T01:30'],
  ],
  ['a repeated time fires once', '30 2 * * *', '2027-10-30T12:00Z', ['10-31T00:30', '11-01T01:30']],
  ['also when asked during the repeated hour', '30 2 * * *', '2027-10-31T01:10Z', ['11-01T01:30']],
  ['also in a list of hours', '30 2,14 * * *', '2027-10-30T23:00Z', ['10-31T00:30', '10-31T13:30']],
  [
    'also several times within a fixed hour',
    '*/30 2 * * *',
    '2027-10-30T23:00Z',
    ['10-31T00:00', '10-31T00:30', '11-01T01:00'],
  ],
  [
    'every hour includes the repeated one',
    '0 * * * *',
    '2027-10-30T23:30Z',
    ['10-31T00:00', '10-31T01:00', '10-31T02:00'],
  ],
  ['so does @hourly', '@hourly', '2027-10-30T23:30Z', ['10-31T00:00', '10-31T01:00', '10-31T02:00']],
  [
    'so does a question mark',
    '0 ? * * *',
    '2027-10-30T23:30Z',
    ['10-31T00:00', '10-31T01:00', '10-31T02:00'],
  ],
  [
    'a skipped time in a list of hours fires too',
    '30 2,14 * * *',
    '2027-03-27T23:00Z',
    ['03-28T01:00', '03-28T12:30'],
  ],
  ['a step may start at a number', '5/30 * * * *', '2027-01-01T00:00Z', ['01-01T00:05', '01-01T00:35']],
  [
    'the day of the month or the weekday suffices',
    '0 9 13 * fri',
    '2027-01-07T00:00Z',
    ['01-08T08:00', '01-13T08:00'],
  ],
])('%s', (_name, cron, after, expected) => {
  expect(ticks(cron, 'Europe/Berlin', after, expected.length)).toEqual(expected)
})

test('a zone that sets its clocks back by half an hour fires once', () => {
  expect(ticks('45 1,9 * * *', 'Australia/Lord_Howe', '2027-04-03T12:00Z', 2)).toEqual([
    '04-03T14:45',
    '04-03T23:15',
  ])
})

test('a zone that sets its clocks back by two hours fires each time once', () => {
  expect(ticks('30 1,2 * * *', 'Antarctica/Troll', '2027-10-30T12:00Z', 3)).toEqual([
    '10-30T23:30',
    '10-31T00:30',
    '11-01T01:30',
  ])
})

test('the times of a skipped day share one tick at the start of the next day', () => {
  expect(ticks('0 9,15 * * *', 'Pacific/Apia', '2011-12-30T02:00Z', 2)).toEqual([
    '12-30T10:00',
    '12-30T19:00',
  ])
})

test.each([
  ['+02:00', '01:00'],
  ['\u221202:00', '05:00'],
  ['-23:59', '02:59'],
  ['BST', '21:00'],
  ['SystemV/HST10', '13:00'],
  ['systemv/yst9ydt', '12:00'],
  ['Etc/UTC', '03:00'],
  ['Etc/GMT', '03:00'],
  ['GMT', '03:00'],
  ['Etc/GMT+5', '08:00'],
  ['US/Eastern', '08:00'],
  ['Asia/Calcutta', '21:30'],
  ['Asia/Kolkata', '21:30'],
])('03:00 in %s is %s UTC', (timeZone, time) => {
  const tick = checkRecurrence({ cron: '0 3 * * *', timeZone, missed: 'one' }, Date.UTC(2027, 0))
  expect(new Date(tick).toISOString()).toBe(`2027-01-01T${time}:00.000Z`)
})

test.each([
  ['* * *', 'UTC', 'cron must have five fields'],
  ['0 0 0 1 1 * 2030', 'UTC', 'cron must have five fields'],
  ['2030-01-01T00:00:00', 'UTC', 'cron must have five fields'],
  ['61 * * * *', 'UTC', 'cron "61 * * * *" is invalid'],
  ['0 12 ? * MON *', 'UTC', 'remove the year'],
  ['@reboot', 'UTC', 'cron "@reboot" is invalid'],
  ['0 0 30 2 *', 'UTC', 'matches no date'],
  ['0 3 * * *', '+24:00', 'time_zone must be an IANA time zone'],
  ['0 3 * * *', '2027-01-01T00:00Z', 'time_zone must be an IANA time zone'],
  ['0 3 * * *', 'Europe/Berln', 'time_zone must be an IANA time zone'],
])('%s in %s is rejected', (cron, timeZone, message) => {
  expect(() => checkRecurrence({ cron, timeZone, missed: 'one' }, Date.UTC(2027, 0))).toThrow(message)
})

test.each([
  ['@daily', 'BST', 'read as Asia/Dhaka'],
  ['@daily', 'cst', 'read as America/Chicago'],
  ['@daily', 'EST', 'without daylight saving time'],
  ['@daily', 'Etc/GMT+5', 'read as UTC-05:00'],
  ['@daily', 'etc/gmt-10', 'read as UTC+10:00'],
  ['0 12 * * ? *', 'UTC', 'minute 12 of every hour'],
  ['0 12 ? * 2 *', 'UTC', 'remove the year: "0 12 ? * 2"'],
  ['0 0 12 ? * 2-6', 'UTC', 'read as Tuesday, but Quartz and Amazon EventBridge read it as Monday'],
  ['0 12 * * 7#3', 'UTC', 'read as Sunday'],
  ['0 9 1-7 * MON', 'UTC', '"+MON"'],
  ['? 9 * * *', 'UTC', 'read as "*"'],
  ['*/45 * * * *', 'UTC', 'not always 45 minutes apart'],
  ['0 0 */14 * *', 'UTC', 'restarts every month'],
])('%s in %s gets a warning that says how it was read', (cron, timeZone, text) => {
  expect(recurrenceWarnings({ cron, timeZone, missed: 'one' })).toEqual([expect.stringContaining(text)])
})

test.each([
  ['*/15 9-17 * * 1-5', 'Europe/London'],
  ['*/10 * * * * *', 'UTC'],
  ['0 0 12 * * ?', 'GMT'],
  ['0 0 12 ? * FRI#2', 'Etc/GMT+0'],
  ['0 9 1-7 * +MON', 'Egypt'],
])('%s in %s gets no warning', (cron, timeZone) => {
  expect(recurrenceWarnings({ cron, timeZone, missed: 'one' })).toEqual([])
})
