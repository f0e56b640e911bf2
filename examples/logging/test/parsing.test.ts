import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { clusterAddress } from '../src/cluster-address.js'
import { LEVELS, parseLevel } from '../src/level.js'
import { parseFilter, parseRecords } from '../src/record.js'
import { parseTime } from '../src/time.js'

const SEEDED = { seed: 34, numRuns: 500 }
const TIME = Date.UTC(2026, 11, 26, 3, 12, 18)
const RECORD = { service: 'billing', message: 'paid' }

test.each([
  ['INFO', 'info'],
  ['WARNING', 'warn'],
  ['Warn ', 'warn'],
  ['critical', 'error'],
  ['FATAL', 'error'],
  ['trace', 'debug'],
  ['notice', 'info'],
  ['FINE', 'debug'],
  ['WRN', 'warn'],
  ...LEVELS.map((level) => [level, level]),
])('the level %j is %s', (name, level) => {
  expect(parseLevel(name)).toBe(level)
})

test.each(['loud', 'constructor', '30', 30, ['info']])('the level %j is rejected with the names', (level) => {
  expect(() => parseRecords({ ...RECORD, level })).toThrow(/debug, trace.*warning.*critical/)
  expect(() => parseFilter({ level })).toThrow(/debug, trace.*warning.*critical/)
})

test.each([
  ['2026-12-26T03:12:18Z', TIME],
  ['2026-12-26T03:12:18', TIME],
  ['2026-12-26 03:12:18', TIME],
  ['2026-12-26 03:12:18 UTC', TIME],
  ['2026-12-26t03:12:18z', TIME],
  ['2026-12-26T03:12:18+0000', TIME],
  ['2026-12-26 08:42:18 +0530', TIME],
  ['2026-12-25T23:42:18-03:30', TIME],
  ['2026-12-26 05:12:18+02', TIME],
  ['2026-12-26 03:12:18,25', TIME + 250],
  ['2026-12-26T03:12:18.250999+00:00', TIME + 250],
  ['2026-12-26T03:12', TIME - 18_000],
  ['2026-12-26', Date.UTC(2026, 11, 26)],
  ['2028-02-29', Date.UTC(2028, 1, 29)],
  ['2026/12/26 03:12:18', TIME],
  ['2026-12-26 04:12:18.25 +0100 CET', TIME + 250],
  ['2026-12-26T04:12:18+01:00[Europe/Paris]', TIME],
  [TIME * 1e3, TIME],
  [`${TIME}000000`, TIME],
  [TIME, TIME],
  [TIME / 1000, TIME],
  [TIME / 1000 + 0.25, TIME + 250],
  [String(TIME), TIME],
  [`${TIME / 1000}.25`, TIME + 250],
])('the time %j is read in a record and in a filter', (timestamp, ms) => {
  expect(parseRecords({ ...RECORD, timestamp })).toMatchObject([{ timestamp: ms }])
  expect(parseFilter({ from: String(timestamp) })).toMatchObject({ from: ms })
})

test.each([
  '03/04/2026',
  'Dec 26 03:12:18',
  '03:12:18',
  '20261226',
  '2026-12-26 03:12:18 IST',
  '2026-02-29',
  '2026-13-01',
  '2026-12-26 25:00:00',
  '2026-12-26 03:12:18+2500',
  '1979-12-31',
  0,
  -TIME,
  TIME / 100,
  TIME * 100,
  true,
])('the time %j is rejected with the accepted forms', (timestamp) => {
  expect(() => parseRecords({ ...RECORD, timestamp })).toThrow(/2026-12-26 03:12:18.*seconds or milliseconds/)
  expect(() => parseFilter({ until: String(timestamp) })).toThrow(/2026-12-26 03:12:18/)
})

test('every form of a time means the same instant, also in a URL whose plus sign is not escaped', async () => {
  const instant = fc.integer({ min: Date.UTC(1980, 0), max: Date.UTC(2100, 0) })
  const zoneMinutes = fc.integer({ min: -12 * 60, max: 14 * 60 })
  const style = fc.tuple(fc.constantFrom('T', ' '), fc.constantFrom('', ' '), fc.constantFrom('', ':'))
  const property = fc.property(instant, zoneMinutes, style, (ms, minutes, [separator, gap, colon]) => {
    const local = new Date(ms + minutes * 60_000).toISOString().slice(0, -1).replace('T', separator)
    const zone = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16).replace(':', colon)
    const text = `${local}${gap}${minutes < 0 ? '-' : '+'}${zone}`
    expect([text, ms, ms / 1000, String(ms / 1000)].map(parseTime)).toEqual([ms, ms, ms, ms])
    expect(parseFilter(Object.fromEntries(new URLSearchParams(`from=${text}`))).from).toBe(ms)
  })
  await fc.assert(property, SEEDED)
})

test('a level is read in any mix of cases', async () => {
  const name = fc.mixedCase(fc.constantFrom(...LEVELS))
  await fc.assert(
    fc.property(name, (text) => {
      expect(parseLevel(text)).toBe(text.toLowerCase())
    }),
    SEEDED,
  )
})

test('a blank line is a valid message', () => {
  expect(parseRecords({ ...RECORD, message: '' })).toMatchObject([{ message: '' }])
})

test('empty filters select everything', () => {
  expect(parseFilter({ level: '', service: '', from: '', until: '', limit: '' })).toEqual(parseFilter({}))
})

test.each([
  [{ name: 'ada', password: 'secret' }, ''],
  [{ name: 'ada', password: 'secret', message: 'signed in' }, 'signed in'],
  [{ service: 'ada', password: 'secret', message: 'signed in' }, 'signed in'],
])('the password of %j is discarded', (body, message) => {
  expect(parseRecords(body)).toEqual([{ id: expect.any(String), service: 'ada', message }])
})

test.each([
  [undefined, {}, {}, 'http://127.0.0.1:8080', false],
  [undefined, { SLUICE_PORT: '7001' }, { SLUICE_PORT: '7002' }, 'http://127.0.0.1:7001', false],
  [undefined, { SLUICE_URL: '', SLUICE_PORT: '' }, { SLUICE_PORT: '7002' }, 'http://127.0.0.1:7002', false],
  [undefined, { SLUICE_URL: 'http://127.0.0.2', SLUICE_PORT: '7001' }, {}, 'http://127.0.0.2', true],
  ['http://127.0.0.3', { SLUICE_URL: 'http://127.0.0.2' }, {}, 'http://127.0.0.3', true],
])('--url %s, the environment %j and the .env file %j select %s', (flag, env, file, url, isExisting) => {
  expect(clusterAddress(flag, [env, file])).toEqual({ url, isExisting })
})

test('an invalid SLUICE_PORT is reported', () => {
  expect(() => clusterAddress(undefined, [{ SLUICE_PORT: '80a' }])).toThrow('SLUICE_PORT must be an integer')
})
