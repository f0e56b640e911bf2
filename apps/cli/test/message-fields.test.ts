import { expect, test } from '@jest/globals'
import { messageOfLine } from '../src/commands/remote/produce/message-fields.js'

const JSON_LINES = { headers: {}, isJson: true }

test.each([
  ['{"value": {"id": 9007199254740993, "price": 10.50}}', '{"id":9007199254740993,"price":10.50}'],
  ['{"key":"value","value":12345678901234567890}', '12345678901234567890'],
  ['{"headers":{"value":"x"},"value":[1e400, "a \\" }, b"],"key":"k"}', '[1e400,"a \\" }, b"]'],
  ['{"value":1,"\\u0076alue":{"value":null}}', '{"value":null}'],
  ['{"value":"a string"}', 'a string'],
])('the value of %s is stored as it was written', (line, message) => {
  expect(messageOfLine(line, JSON_LINES).message).toBe(message)
})

test.each([1772271000000, '2026-02-28T09:30:00Z', '2026-02-28 10:30:00+01:00'])(
  'the timestamp %j is accepted',
  (timestamp) => {
    expect(messageOfLine(JSON.stringify({ value: 1, timestamp }), JSON_LINES).timestamp).toBe(1772271000000)
  },
)

test.each([
  ['{"value":1,"timestamp":"2026-02-28T09:30:00"}', 'with a time zone'],
  ['[{"value":1},{"value":2}]', 'this begins a JSON array, but --json reads JSON Lines'],
  ['[', 'this begins a JSON array'],
  ['{', 'an object that spans several lines'],
  ['{"id":7}', 'To publish each line as it is, leave out --json'],
])('the line %s is rejected with the reason', (line, reason) => {
  expect(() => messageOfLine(line, JSON_LINES)).toThrow(reason)
})

test("a line's job options are validated, and override the flags", () => {
  const format = { ...JSON_LINES, options: { priority: 5, max_deliveries: 2 } }
  expect(messageOfLine('{"value":"a"}', format)).toEqual({ message: 'a', ...format.options })
  expect(messageOfLine('{"value":"a","priority":0}', format)).toEqual({ message: 'a', max_deliveries: 2 })
  expect(() => messageOfLine('{"value":"a","priority":"high"}', format)).toThrow(
    'priority must be an integer',
  )
})
