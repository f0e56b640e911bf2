import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { JsonSplitter } from '../src/tcp/json-splitter.js'

const tricky = fc.string({ unit: fc.constantFrom('{', '}', '"', '\\', ' ', 'a', 'é', 'ශ', '😀') })
const object = fc.dictionary(tricky, fc.oneof(tricky, fc.jsonValue({ maxDepth: 2 })), { maxKeys: 4 })

test('the objects are the same wherever the chunks end, also inside a character', async () => {
  const objects = fc.array(fc.tuple(object, fc.constantFrom('', ' ', '\r\n')), { maxLength: 5 })
  const chunkSizes = fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1 })
  const property = fc.property(objects, chunkSizes, (sent, sizes) => {
    let rest = Buffer.from(sent.map(([value, gap]) => JSON.stringify(value) + gap).join(''))
    const splitter = new JsonSplitter(1_000_000)
    const received: Buffer[] = []
    for (let index = 0; rest.length > 0; index++) {
      const size = sizes[index % sizes.length]!
      received.push(...splitter.split(rest.subarray(0, size)))
      rest = rest.subarray(size)
    }
    expect(received.map(String)).toEqual(sent.map(([value]) => JSON.stringify(value)))
  })
  await fc.assert(property, { seed: 1, numRuns: 300 })
})

test('the size limit applies to each object, before it is complete', () => {
  const splitter = new JsonSplitter(7)
  expect([...splitter.split(Buffer.from('{"a":1}{"b":2}{"c":'))].map(String)).toEqual(['{"a":1}', '{"b":2}'])
  expect(() => [...splitter.split(Buffer.from('333'))]).toThrow('A request must have at most 7 bytes.')
})

test('text between objects is rejected after the objects before it', () => {
  const objects = new JsonSplitter(100).split(Buffer.from('{} }'))
  expect(String(objects.next().value)).toBe('{}')
  expect(() => objects.next()).toThrow('A request must be a JSON object.')
})
