import { expect, test } from '@jest/globals'
import type { Message } from '@sluice/client'
import { hasField, jsonFormat, parseFormat } from '../src/commands/remote/consume/message-format.js'
import { TimeLimit } from '../src/commands/remote/consume/time-limit.js'
import { unescapeText } from '../src/commands/remote/escapes.js'
import { parsePosition, parseTime } from '../src/commands/remote/position.js'
import { messageOfLine } from '../src/commands/remote/produce/message-fields.js'

const NOW = Date.parse('2026-02-28T12:00:00Z')

const message = (more: Partial<Message>): Message => ({
  topic: 'orders',
  partition: 'orders.2',
  offset: 17,
  timestamp: NOW,
  jobId: `orders.2:17:${NOW}`,
  receiptId: `orders.2:17:${NOW}`,
  headers: {},
  headerList: [],
  isTombstone: false,
  text: 'value',
  bytes: new Uint8Array(),
  deliveryCount: 1,
  maxDeliveries: 5,
  priority: 0,
  jobOptions: {},
  isLastAttempt: false,
  previousLeaseExpired: false,
  isLate: false,
  json: () => undefined as never,
  signal: new AbortController().signal,
  ack: () => undefined,
  ackAndWait: () => Promise.resolve(true),
  nack: () => undefined,
  release: () => undefined,
  progress: () => undefined,
  extend: () => Promise.resolve(),
  ...more,
})

const bytesOnly = (bytes: Uint8Array): Message =>
  Object.defineProperty(message({ bytes }), 'text', {
    get: () => {
      throw new Error('no text')
    },
  })

test('a format substitutes fields, and treats doubled braces as literal', () => {
  const format = parseFormat(
    String.raw`{{{partition}}} {offset}\t{key}={value} {time} {header:a}{header:b}`,
    false,
  )
  expect(format(message({ key: 'k', headers: { a: '1' } }))).toBe(
    '{orders.2} 17\tk=value 2026-02-28T12:00:00.000Z 1\n',
  )
  expect(() => parseFormat('{vlaue}', false)).toThrow('Unknown field {vlaue}. The fields are {value}')
  expect(() => parseFormat('{value', false)).toThrow('Unknown field {')
})

test('binary values are written unchanged, and encoded on a terminal', () => {
  const binary = bytesOnly(Uint8Array.of(0x41, 0xff, 0x1b))
  expect(parseFormat('<{value}>', false)(binary)).toEqual(Buffer.from([0x3c, 0x41, 0xff, 0x1b, 0x3e, 0x0a]))
  expect(parseFormat('<{value}>', true)(binary)).toBe('<A\\xff\\x1b>\n')
  expect(JSON.parse(String(jsonFormat(true)(binary)))).toMatchObject({ value_base64: 'Qf8b' })
})

test('a message cannot inject terminal control sequences', () => {
  const nasty = message({ text: 'a\u001b[2J\r\u009b1m\u202eb\tc\n', key: '\u0007' })
  expect(parseFormat('{key}{value}', true)(nasty)).toBe('\\x07a\\x1b[2J\\x0d\\x9b1m\\u202eb\tc\n\n')
  const json = String(jsonFormat(true)(nasty))
  // oxlint-disable-next-line no-control-regex -- there must be none
  expect(json).not.toMatch(/[\0-\x09\x0b-\x1f\x7f-\x9f\u202e]/)
  expect(JSON.parse(json)).toMatchObject({ value: nasty.text, key: nasty.key })
})

test('the JSON output of consume is valid input for produce', () => {
  const format = { headers: { from: 'me' }, isJson: true }
  const line = String(jsonFormat(false)(message({ key: 'k', headers: { a: '1' } })))
  expect(messageOfLine(line, format)).toEqual({
    message: 'value',
    key: 'k',
    headers: { from: 'me', a: '1' },
    timestamp: NOW,
  })
  expect(messageOfLine('{"value":{"id":7}}', { headers: {}, isJson: true })).toEqual({ message: '{"id":7}' })
  for (const [wrong, reason] of [
    ['{"value":1,"kye":"k"}', 'unknown field "kye"'],
    ['{"value":1,"attempts":1}', 'sluice group alter --max-deliveries'],
    ['{"key":"k"}', 'exactly one of value and value_base64'],
    ['{"value_base64":"?"}', 'value_base64 is not base64'],
    ['{"value":1,"headers":{"a":1}}', 'headers must be an object with string values'],
    ['[1]', 'this begins a JSON array'],
    ['{', 'this begins an object that spans several lines'],
    ['{"value"', 'invalid JSON'],
    ['1', 'expected a JSON object'],
  ] as const)
    expect(() => messageOfLine(wrong, format)).toThrow(reason)
})

test('a line with a separator is a key and a value', () => {
  const format = { headers: {}, isJson: false, keySeparator: unescapeText(String.raw`\t`) }
  expect(messageOfLine('k\tv\tw', format)).toEqual({ key: 'k', message: 'v\tw' })
  expect(() => messageOfLine('k v', format)).toThrow('the key separator "\\t" is missing')
  expect(unescapeText(String.raw`\x1f\\t\0\q`)).toBe('\u001f\\t\0\\q')
})

test('a position is a keyword, an offset or a time', () => {
  expect(parsePosition('latest', NOW)).toEqual({ kind: 'latest' })
  expect(parsePosition('120', NOW)).toEqual({ kind: 'offset', offset: 120 })
  expect(parsePosition(String(NOW), 0)).toEqual({ kind: 'time', ms: NOW })
  expect(parsePosition('5m ago', NOW)).toEqual({ kind: 'time', ms: NOW - 300_000 })
  expect(parseTime('2026-02-28T13:00:00+01:00', 0)).toBe(NOW)
  expect(parseTime('2026-02-28 09:30', 0)).toBe(new Date(2026, 1, 28, 9, 30).getTime())
  expect(parseTime('2026-07-01', 0)).toBe(new Date(2026, 6, 1).getTime())
  for (const wrong of ['', 'soon', '5 ago', '2026-02-30', '2026-02-28 25:00', '-1', '1e3'])
    expect(() => parsePosition(wrong, NOW)).toThrow('It must be earliest, latest, an offset or a time.')
})

test('--until ends each partition before its first message at that time, and stops after the last partition', () => {
  const limit = new TimeLimit(10, ['t.1', 't.2'])
  const includes = (partition: string, timestamp: number): boolean => limit.includes({ partition, timestamp })
  expect([includes('t.1', 9), includes('t.1', 10), includes('t.1', 9), limit.isReached]).toEqual([
    true,
    false,
    false,
    false,
  ])
  expect([includes('t.2', 9), includes('t.2', 11), limit.isReached]).toEqual([true, false, true])
})

test('a JSON line can be a tombstone without a timestamp, but cannot have a header list', () => {
  const parse = (fields: object): unknown =>
    messageOfLine(JSON.stringify(fields), { headers: {}, isJson: true })
  expect(parse({ key: 'k', value: '', tombstone: true, timestamp: -1 })).toEqual({
    key: 'k',
    message: '',
    tombstone: true,
  })
  expect(() => parse({ value: 'v', tombstone: true })).toThrow('the value of a tombstone')
  expect(() => parse({ value: 'v', header_list: [{ name: 'a' }] })).toThrow('only a Kafka client')
})

test('an absent header is printed as nothing, even if objects inherit its name', () => {
  expect(parseFormat('{header:__proto__}{header:constructor}', false)(message({}))).toBe('\n')
})

test('escaped braces are not a field of a template', () => {
  expect(['{key} {priority}', '{{priority}}'].map((text) => hasField(text, 'priority'))).toEqual([
    true,
    false,
  ])
})
