import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals'
import { type PublishOptions, Sluice, type SluiceOptions, type StandardSchema } from '../src/index.js'
import { placesOf, StubCluster } from './stub-cluster.js'

const PRODUCE = '/producer/produce'
const BYTES = Uint8Array.of(9, 1, 255, 9)

let stub: StubCluster
let sluice: Sluice
beforeAll(async () => {
  stub = await StubCluster.start((request) =>
    request.path === PRODUCE ? placesOf(request) : { producer_id: 1 },
  )
  sluice = new Sluice(stub.url)
})
afterEach(() => {
  stub.requests.length = 0
  jest.restoreAllMocks()
})
afterAll(() => stub.stop())

function sent(): readonly unknown[] {
  return stub.of(PRODUCE).flatMap(({ body }) => body['messages'] as unknown[])
}

class Money {
  readonly #cents = 7
  get cents(): number {
    return this.#cents
  }
}

class Order {
  readonly id = 7
}

test.each([
  ['an ArrayBuffer', BYTES.slice(1, 3).buffer],
  ['a DataView', new DataView(BYTES.buffer, 1, 2)],
  ['a part of an Int8Array', new Int8Array(BYTES.buffer, 1, 2)],
])('%s is sent as its bytes', async (_name, value) => {
  await sluice.publish('t', value)
  expect(sent()).toEqual([{ message_base64: 'Af8=' }])
})

test('a bigint is sent as an integer', async () => {
  await sluice.publish('t', { id: 9007199254740993n, ids: [-7n] })
  expect(sent()).toEqual([{ message: '{"id":9007199254740993,"ids":[-7]}' }])
})

test('values that JSON represents are sent as JSON', async () => {
  const value = { at: new Date(0), order: new Order(), none: null, empty: {}, absent: undefined }
  await sluice.publish('t', value)
  expect(sent()).toEqual([{ message: JSON.stringify(value) }])
})

test.each<[string, unknown]>([
  ['value is an instance of Map', new Map([['a', 1]])],
  ['value.ids[1] is an instance of Set', { ids: [1, new Set([7])] }],
  ['value is an instance of Blob', new Blob([BYTES])],
  ['value.order is a promise', { order: Promise.resolve(7) }],
  ['value.error is an instance of Error', { error: Object.assign(new Error('lost'), { code: 7 }) }],
  ['value.file is an instance of ArrayBuffer', { file: BYTES.buffer }],
  ['value.file is an instance of Uint8Array', { file: Buffer.from('a') }],
  ['value[0] is an instance of Float32Array', [new Float32Array(2)]],
  ['value is an instance of RegExp', /a/],
  ['value is an instance of Array Iterator', [1].values()],
  ['value is an instance of Money', new Money()],
  ['value.mean is NaN', { mean: Number.NaN }],
  ['value.at is an invalid Date', { at: new Date('never') }],
])('a value is rejected when JSON would lose content: %s', async (problem, value) => {
  await expect(sluice.publish('t', value)).rejects.toMatchObject({
    code: 'INVALID_MESSAGE',
    outcome: 'no',
    message: expect.stringContaining(problem),
  })
  expect(stub.requests).toEqual([])
})

test.each<[string, unknown]>([
  ['key must be a string or bytes, not NaN', { key: Number.NaN }],
  ['key must be a string or bytes, not 7n', { key: 7n }],
  ['headers must be a plain object', { headers: new Map([['a', 'b']]) }],
  ['the header a must be a string, not NaN', { headers: { a: Number.NaN } }],
  ['partition must be', { partition: Number.NaN }],
  ['id must be a string, not 7', { id: 7 }],
  ["acks must be 'quorum' or 'leader', not 'all'", { acks: 'all' }],
  ['publish() expects an object', 'customer-7'],
])('an invalid publish option is rejected: %s', async (problem, options) => {
  await expect(sluice.publish('t', 'a', options as PublishOptions)).rejects.toThrow(problem)
  expect(stub.requests).toEqual([])
})

test('publishAll names a source that yields bare values', async () => {
  await expect(sluice.publishAll('t', ['a'] as never)).rejects.toThrow(
    'expects objects such as { value, key }',
  )
})

test('a typed topic rejects a value whose JSON does not fit the schema', async () => {
  const validate = (value: unknown) =>
    value instanceof Date ? { value } : { issues: [{ message: 'expected a date' }] }
  const schema: StandardSchema<Date> = { '~standard': { version: 1, vendor: 'test', validate } }
  const topic = sluice.topic('t', schema)
  await expect(topic.publish(new Date(0))).rejects.toThrow(
    'its JSON does not match the schema: expected a date',
  )
  await expect(topic.publishAll([{ value: new Date(0) }])).rejects.toThrow('its JSON does not match')
  expect(stub.requests).toEqual([])
})

test('concurrent publishAll calls wait for room, also with messages above half of the bound', async () => {
  const small = new Sluice(stub.url, { queueBytesMax: 10_000 })
  const sizes = [1000, 3000, 6000, 12_000, 1000, 3000, 6000]
  const counts = await Promise.all(
    sizes.map((size) =>
      small.publishAll(
        `t${size}`,
        Array.from({ length: 10 }, () => ({ value: 'x'.repeat(size) })),
      ),
    ),
  )
  expect(counts).toEqual(sizes.map(() => 10))
  expect(sent()).toHaveLength(70)
})

test.each<[string, unknown]>([
  ['batchMessagesMax must be a number from 1 to 10000, not 0', { batchMessagesMax: 0 }],
  ["timeoutMs must be a number from 1 to 300000, not '5000'", { timeoutMs: '5000' }],
  ['queueBytesMax must be a number of at least 1, not NaN', { queueBytesMax: Number.NaN }],
  ['headers must be a function', { headers: { a: 'b' } }],
  ['key must be an access key', { key: 'two\nlines' }],
  ['producers must be an object that maps topics to ids', { producers: { t: Promise.resolve(1) } }],
  ['must be an object, not string', 'a key'],
])('an invalid client option throws at once: %s', (problem, options) => {
  expect(() => new Sluice(stub.url, options as SluiceOptions)).toThrow(problem)
})

test.each<[string, unknown]>([
  ['the address is undefined', undefined],
  ['the address is of type object', { url: 'http://127.0.0.1:1' }],
  ['pass them as an array', 'http://127.0.0.1:1,http://127.0.0.1:2'],
  ['write % as %25', 'http://me:100%@127.0.0.1:1'],
])('an invalid address throws at once: %s', (problem, address) => {
  expect(() => new Sluice(address as string)).toThrow(problem)
})

test('createTopic rejects NaN, which the cluster would take for no limit', async () => {
  await expect(sluice.createTopic('t', { retentionMs: Number.NaN })).rejects.toThrow(
    'retentionMs cannot be NaN',
  )
  expect(stub.requests).toEqual([])
})
