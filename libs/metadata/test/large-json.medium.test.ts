import { expect, jest, test } from '@jest/globals'
import * as fc from 'fast-check'
import { jsonPieces, LargeJsonParser } from '../src/transfer/large-json.js'

const SEED = { seed: 44, numRuns: 500 }
const text = fc.string({ unit: fc.constantFrom(...Array.from('"\\,[]{}: aé\0'), '😀', '\ud800') })
const value = fc.oneof(text, fc.jsonValue({ maxDepth: 3 }), fc.dictionary(text, fc.array(text)))
const object = fc.dictionary(text, fc.oneof(value, fc.array(value), fc.constant(undefined)))

function parse(bytes: Buffer, step: number): unknown {
  const parser = new LargeJsonParser()
  for (let at = 0; at < bytes.length; at += step) parser.write(bytes.subarray(at, at + step))
  return parser.end()
}

test('the pieces of an object are the text of JSON.stringify', async () => {
  await fc.assert(
    fc.property(object, fc.integer({ min: 1, max: 50 }), (given, length) => {
      expect([...jsonPieces(given, length)].join('')).toBe(JSON.stringify(given))
    }),
    SEED,
  )
})

test('a piece exceeds its length by at most one element', () => {
  const lengths = [...jsonPieces({ rows: Array(1000).fill('12345') }, 100)].map(({ length }) => length)
  expect(Math.max(...lengths)).toBeLessThan(108)
})

test('bytes that are split anywhere parse as JSON.parse parses them', async () => {
  await fc.assert(
    fc.property(object, fc.integer({ min: 1, max: 200 }), fc.nat(2), (given, step, indent) => {
      const json = JSON.stringify(given, undefined, indent)
      expect(JSON.stringify(parse(Buffer.from(json), step))).toBe(JSON.stringify(given))
    }),
    SEED,
  )
})

test('an element with a long array is written and parsed in pieces too', () => {
  const large = { id: 1, rows: Array(2000).fill({ text: '12345' }), last: true }
  const given = { elements: [large, large, null, { id: 2 }, large] }
  const pieces = [...jsonPieces(given, 100)]
  expect(pieces.join('')).toBe(JSON.stringify(given))
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(130)
  const parses = jest.spyOn(JSON, 'parse')
  expect(parse(Buffer.from(pieces.join('')), 100)).toEqual(given)
  expect(Math.max(...parses.mock.calls.map(([json]) => json.length))).toBeLessThan(300)
  parses.mockRestore()
})

test('truncated text is rejected', async () => {
  await fc.assert(
    fc.property(object, fc.nat(), (given, cut) => {
      const bytes = Buffer.from(JSON.stringify(given))
      expect(() => parse(bytes.subarray(0, cut % bytes.length), 7)).toThrow(/JSON/)
    }),
    SEED,
  )
})
