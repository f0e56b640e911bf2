import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { parseExactJson, stringifyExactJson } from '../src/exact-json.js'
import { createTestMessage } from '../src/testing/index.js'

test.each([
  ['9007199254740993', 9007199254740993n],
  ['{"a": [-9007199254740993, 1.5]}', { a: [-9007199254740993n, 1.5] }],
  ['["9007199254740993",\n18446744073709551615]', ['9007199254740993', 18446744073709551615n]],
  [`1${'0'.repeat(400)}`, 10n ** 400n],
])('a rounded integer becomes a bigint (case %#)', (text, value) => {
  expect(createTestMessage(text).json()).toEqual(value)
})

test.each([
  '9007199254740992',
  '18446744073709552000',
  '9007199254740993.0',
  '9007199254740993e0',
  '0.9007199254740993',
  '1e-9007199254740993',
  '{"9007199254740993": "id 9007199254740993 "}',
])('%s is parsed as JSON.parse does', (text) => {
  expect(parseExactJson(text)).toEqual(JSON.parse(text))
})

test('deep nesting neither overflows the stack nor hides an integer', () => {
  const nested = (depth: number, text: string) => `${'['.repeat(depth)}${text}${']'.repeat(depth)}`
  expect(parseExactJson(nested(100_000, '1'))).toHaveLength(1)
  const deep = nested(200, '9007199254740993')
  expect(stringifyExactJson(parseExactJson(deep))).toBe(deep)
})

test('random integers keep their digits, and numbers stay numbers', () => {
  const random = new SeededRandom(1)
  for (let i = 0; i < 2000; i++) {
    const digits = Array.from({ length: 1 + (i % 20) }, () => random.below(10)).join('')
    const number = Number(digits) * (i % 3 === 0 ? -1e-9 : 1) + 0
    const text = stringifyExactJson([BigInt(digits), number])!
    const parsed = parseExactJson(text) as unknown[]
    expect([stringifyExactJson(parsed), parsed[1]]).toEqual([text, number])
  }
})
