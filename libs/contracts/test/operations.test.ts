import { readdirSync } from 'node:fs'
import { describe, expect, test } from '@jest/globals'
import {
  API,
  needsAt,
  OPERATIONS,
  parseAck,
  parseAckMessages,
  parseConsumeRequest,
  parseProduceRequest,
} from '@sluice/contracts'

const rejected = (field: string): unknown => expect.objectContaining({ code: 'INVALID_REQUEST', field })

test('every operation has a file of its name, and every such file is listed', () => {
  const files = readdirSync(new URL('../src/api/', import.meta.url)).filter(
    (name) => name.endsWith('.ts') && name !== 'index.ts',
  )
  const listed = OPERATIONS.map(
    ({ id }) => `${id.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}.ts`,
  )
  expect(listed.sort()).toEqual(files.sort())
})

test('no two operations share a method and a path', () => {
  expect(new Set(OPERATIONS.map(({ method, path }) => `${method} ${path}`)).size).toBe(OPERATIONS.length)
})

describe.each(OPERATIONS)('$id', ({ method, path, scopes, request, example }) => {
  test('accepts its example', () => {
    expect(() => request.parse({ params: {}, query: {}, ...example })).not.toThrow()
  })

  test('declares the parameters of its path', () => {
    expect(Object.keys(request.params ?? {})).toEqual(
      Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => name),
    )
  })

  test('is guarded by its scopes', () => {
    expect(needsAt(method, path)).toEqual(scopes)
  })
})

test.each([
  ['produce', API.produce.request.bodies![0]!, (body: object) => parseProduceRequest(body)],
  ['consume', API.consumeByBody.request.bodies![0]!, parseConsumeRequest],
  ['ack by offset', API.acknowledge.request.bodies![0]!, parseAck],
  ['ack by ack id', API.acknowledge.request.bodies![1]!, parseAckMessages],
])('the hand-written parser of %s knows exactly the documented fields', (_name, { fields }, parse) => {
  const documented = Object.entries(fields).flatMap(([name, { aliases }]) => [name, ...aliases])
  let known: string[] = []
  try {
    parse({ colour: 1 })
  } catch (error) {
    known = (error as Error).message.split('the valid fields are ')[1]!.split(', ')
  }
  expect(known.sort()).toEqual(documented.sort())
})

test('a broker id in the path overrides one in the body or the query', () => {
  const parts = { params: { broker_id: '4' }, query: { broker_id: '5' }, body: { broker_id: 'x' } }
  expect(API.removeBroker.request.parse(parts)).toEqual({ brokerId: 4, force: false })
  expect(API.setMaintenance.request.parse(parts)).toEqual({ brokerId: 4, enabled: true })
})

test('a topic cannot be renamed, but its name may be null in the body', () => {
  const parse = (body: object): unknown => API.alterTopic.request.parse({ params: { topic: 'a' }, body })
  expect(() => parse({ partitions: 2, topic: 'b' })).toThrow(rejected('topic'))
  expect(parse({ partitions: 2, topic_name: null })).toEqual({
    topic: 'a',
    ifMissing: false,
    force: false,
    partitions: 2,
    change: {},
  })
})

test('an invalid key id is not repeated in the error, because it may be a secret', () => {
  const parse = (): unknown =>
    API.revokeAccessKey.request.parse({ params: { key_id: 'sluice_k3y1d_secret' } })
  expect(parse).toThrow(rejected('key_id'))
  expect(parse).toThrow(expect.objectContaining({ message: expect.not.stringContaining('secret') }))
})
