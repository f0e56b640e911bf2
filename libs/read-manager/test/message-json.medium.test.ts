import { expect, test } from '@jest/globals'
import { type StoredRecord, toOffset } from '@sluice/domain'
import * as fc from 'fast-check'
import { MessageJson } from '../src/consume/message-json.js'

const record = (fields: Partial<StoredRecord>): StoredRecord => ({
  offset: toOffset(7),
  timestamp: 1_700_000_000_000,
  key: null,
  value: Buffer.from('text'),
  headers: [],
  ...fields,
})
const read = (json: MessageJson): unknown => JSON.parse(`[${json.bytes.toString()}]`)

test('any string survives a round trip, also in keys and headers', async () => {
  const text = fc.string({ unit: 'binary', maxLength: 60 })
  const message = fc.record({ value: text, key: fc.option(text), header: fc.option(text) })
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 20 }), (messages) => {
      const json = new MessageJson()
      for (const { value, key, header } of messages)
        json.add(
          'töpic.1',
          record({
            value: Buffer.from(value),
            key: key === null ? null : Buffer.from(key),
            headers: header === null ? [] : [{ key: header, value: Buffer.from(header) }],
          }),
        )
      expect(json.count).toBe(messages.length)
      expect(read(json)).toEqual(
        messages.map(({ value, key, header }) => ({
          partition: 'töpic.1',
          offset: 7,
          timestamp: 1_700_000_000_000,
          message: value,
          ...(key === null ? {} : { key }),
          ...(header === null || header.startsWith('sluice.')
            ? {}
            : { headers: Object.fromEntries([[header, header]]) }),
        })),
      )
    }),
    { seed: 7, numRuns: 300 },
  )
})

test('invalid UTF-8 is encoded as base64, and a null value as an empty tombstone', () => {
  const bytes = Buffer.from([0xff, 0, 0x22])
  const json = new MessageJson()
  json.add('a.1', record({ value: bytes, key: bytes }))
  json.add('a.1', record({ value: null }))
  expect(read(json)).toMatchObject([
    { message_base64: bytes.toString('base64'), key_base64: bytes.toString('base64') },
    { message: '', tombstone: true },
  ])
})

test('internal headers are hidden', () => {
  const json = new MessageJson()
  json.add('a.1', record({ headers: [{ key: 'sluice.runs', value: bytesOf('x') }] }))
  expect(read(json)).not.toHaveProperty('0.headers')
})

test.each<[string, StoredRecord['headers'], unknown]>([
  ['a null value', [{ key: 'a', value: null }], [{ name: 'a' }]],
  ['a binary value', [{ key: 'a', value: Uint8Array.of(0xff) }], [{ name: 'a', value_base64: '/w==' }]],
  [
    'a repeated name',
    ['a', 'a'].map((key) => ({ key, value: Buffer.alloc(0) })),
    ['a', 'a'].map((name) => ({ name, value_base64: '' })),
  ],
  [
    'names that an object reorders',
    ['a', '1'].map((key) => ({ key, value: Buffer.alloc(0) })),
    ['a', '1'].map((name) => ({ name, value_base64: '' })),
  ],
  ['a replacement character', [{ key: 'a', value: Buffer.from('\uFFFD') }], undefined],
  ['the name __proto__', [{ key: '__proto__', value: Buffer.from('a') }], undefined],
])('header_list is present only if headers is not exact: %s', (_name, headers, list) => {
  const json = new MessageJson()
  json.add('a.1', record({ headers }))
  expect((read(json) as { header_list?: unknown }[])[0]!.header_list).toEqual(list)
})

const bytesOf = (text: string): Uint8Array => Buffer.from(text)

test('offsets and timestamps of every size come out as they are', async () => {
  const edge = fc.constantFrom(0, 9, 10, 99, 100, 1e9 - 1, 1e9, 2 ** 31 - 1, 2 ** 31)
  const place = fc.record({
    offset: fc.oneof(edge, fc.nat(), fc.maxSafeNat()).map(toOffset),
    timestamp: fc.oneof(fc.constant(5), fc.maxSafeInteger()),
  })
  await fc.assert(
    fc.property(fc.array(place, { maxLength: 40 }), (places) => {
      const json = new MessageJson()
      for (const one of places) json.add('orders.1', record(one))
      expect(read(json)).toEqual(places.map((one) => ({ partition: 'orders.1', ...one, message: 'text' })))
    }),
    { seed: 7, numRuns: 300 },
  )
})

test('every byte is handled at every position of a string', () => {
  for (let byte = 0; byte < 256; byte++)
    for (let at = 0; at < 11; at++) {
      const value = Buffer.from(' !#[]~a !#]')
      value[at] = byte
      const json = new MessageJson()
      json.add('a.1', record({ value }))
      expect(read(json)).toMatchObject([
        byte < 0x80 ? { message: value.toString() } : { message_base64: value.toString('base64') },
      ])
    }
})

test('a response encloses its messages, wherever their buffer ends', () => {
  for (const character of ['x', '"', '\u0001', 'ä'])
    for (let length = 0; length < 1100; length++) {
      const message = character.repeat(length)
      const [list, single] = [new MessageJson(), new MessageJson()]
      for (const json of [list, list, single]) json.add('a.1', record({ value: Buffer.from(message) }))
      const fields = { partition: 'a.1', offset: 7, timestamp: 1_700_000_000_000, message }
      expect(list.finishList('{"all":[', '],"z":"ü"}').toString()).toBe(
        JSON.stringify({ all: [fields, fields], z: 'ü' }),
      )
      expect(single.finishFields('{"a":1,', ',"z":2}').toString()).toBe(
        JSON.stringify({ a: 1, ...fields, z: 2 }),
      )
    }
  expect(new MessageJson().finishList('[', ']').toString()).toBe('[]')
})
