import { expect, test } from '@jest/globals'
import { ambiguitiesOf, checkRecurrence, nextTick, withEitherMark, withoutEitherMark } from '../src/index.js'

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

const messagesOf = (cron: string, timeZone = 'UTC') =>
  ambiguitiesOf({ cron, timeZone, missed: 'one' }).map(({ message }) => message)

function ticksOf(cron: string, timeZone: string, from = Date.UTC(2027, 0)): number[] {
  const ticks = [from]
  while (ticks.length < 30)
    ticks.push(nextTick({ cron: withoutEitherMark(cron), timeZone, missed: 'one' }, ticks.at(-1)!)!)
  return ticks
}

test.each([
  ['BST', 'Asia/Dhaka'],
  ['cst', 'America/Chicago'],
  ['EST', 'America/Panama'],
  ['Etc/GMT+5', '-05:00'],
  ['etc/gmt-10', '+10:00'],
])('the time zone %s is ambiguous, and the advised %s has the same ticks', (timeZone, advised) => {
  expect(messagesOf('@monthly', timeZone)).toEqual([expect.stringContaining(`"${advised}"`)])
  expect(messagesOf('@monthly', advised)).toEqual([])
  expect(ticksOf('@monthly', advised)).toEqual(ticksOf('@monthly', timeZone))
})

test.each([
  ['0 12 * * ? *', '0 12 * * * *', '0 12 * * ?'],
  ['0 12 ? * 2 *', '0 12 * * 2 *', '0 12 ? * 2'],
  ['0 0 12 ? * 2-6', '0 0 12 ? * TUE-SAT', '0 0 12 ? * MON-FRI'],
  ['0 0 12 ? * 5-7', '0 0 12 ? * FRI-SUN', '0 0 12 ? * THU-SAT'],
  ['0 12 * * 7#3', '0 12 * * SUN#3', '0 12 * * SAT#3'],
  ['0 12 * * 5L', '0 12 * * FRIL', '0 12 * * THUL'],
  ['0 9 1-7 * MON', '0 9 1-7 * |MON', '0 9 1-7 * +MON'],
  ['0 9 1 * |2#2', '0 9 1 * |TUE#2', '0 9 1 * |MON#2'],
  ['? 9 * * *', '* 9 * * *', '* 9 * * *'],
  ['*/45 * * * *', '0,45 * * * *', '@every 45m'],
  ['5/25 * * * * *', '5,30,55 * * * * *', '@every 25s'],
  ['0 */5 * * *', '0 0,5,10,15,20 * * *', '@every 5h'],
  ['0 0 */14 * *', '0 0 1,15,29 * *', '@every 14d'],
  ['0 0 1 */5 *', '0 0 1 1,6,11 *', '0 0 1 1,6,11 *'],
])('%s is ambiguous, and the advised %s has the same ticks', (cron, same, other) => {
  const [message, ...more] = messagesOf(cron)
  expect(message).toContain(`"${same}"`)
  expect(message).toContain(`"${other}"`)
  expect([...more, ...messagesOf(same)]).toEqual([])
  expect(ticksOf(same, 'UTC')).toEqual(ticksOf(cron, 'UTC'))
})

// Havana skips the hour after midnight on 14 March 2027.
test('an uneven step of hours can still follow elapsed time', () => {
  const around = (cron: string) => ticksOf(cron, 'America/Havana', Date.UTC(2027, 2, 12))
  expect(messagesOf('0 */5,0 * * *')).toEqual([])
  expect(around('0 */5,0 * * *')).toEqual(around('0 */5 * * *'))
  expect(around('0 0,5,10,15,20 * * *')).not.toEqual(around('0 */5 * * *'))
})

test.each(['0 9 * * |MON', '0 9 1 * |*', '0 9 1 * |+MON', '0 9 *,5 * |MON'])(
  'the mark in %s is rejected, because it would have no effect',
  (cron) => expect(() => withoutEitherMark(cron)).toThrow('needs both a day of the month and a weekday'),
)

test('only an expression that ticks on either day is listed with the mark', () => {
  const others = ['0 9 1 * +MON', '0 9 * * MON', '0 0 9 1 * ?', '@daily', '@every 1h']
  expect(['0 9 1  * MON', ...others].map(withEitherMark)).toEqual(['0 9 1  * |MON', ...others])
})

test.each([
  ['*/15 9-17 * * 1-5', 'Europe/London'],
  ['*/10 * * * * *', 'UTC'],
  ['0 0 12 * * ?', 'GMT'],
  ['0 0 12 ? * FRI#2', 'Etc/GMT+0'],
  ['0 9 1-7 * +MON', 'Egypt'],
])('%s in %s is not ambiguous', (cron, timeZone) => {
  expect(messagesOf(cron, timeZone)).toEqual([])
})
