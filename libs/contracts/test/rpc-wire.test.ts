import { readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { encodeJson, RPC, type Rpc, RpcMethod, type RpcName } from '@sluice/contracts'

type Sample = [name: RpcName, method: string, side: 'request' | 'response', bytes: string, value: string]

const samples = readFileSync('libs/contracts/test/rpc-wire.txt', 'utf8')
  .split('\n')
  .filter((line) => /^[A-Z]/.test(line))
  .map((line) => line.split(' ') as Sample)

function revive(key: string, value: unknown): unknown {
  if (key === 'repeated') return new Map(value as [number, unknown][])
  return typeof value === 'string' && value.startsWith('0x') ? Buffer.from(value.slice(2), 'hex') : value
}

function bytesOf(hex: string, text: string): Buffer {
  if (hex === 'json') return Buffer.from(text)
  const body = hex.endsWith('+json') ? JSON.stringify(JSON.parse(text).request) : ''
  return Buffer.concat([Buffer.from(hex, 'hex'), Buffer.from(body)])
}

test.each(samples)(
  '%s (%s) keeps its number and the bytes of its %s, sample %#',
  (name, method, side, hex, text) => {
    const rpc: Rpc = RPC[name]
    const value: unknown = text === '-' ? undefined : JSON.parse(text, revive)
    const bytes = bytesOf(hex, text)
    expect(rpc.method).toBe(Number(method))
    expect(Buffer.from(rpc[side].encode(value))).toEqual(bytes)
    expect(rpc[side].decode(bytes)).toEqual(value)
  },
)

test('no two RPCs share a number', () => {
  expect(new Set(Object.values(RpcMethod)).size).toBe(Object.keys(RPC).length)
})

test('JSON keeps the fields that a later version adds', () => {
  const stats = {
    partitions: [{ groupId: 7, start: 0, end: 1, added: 1 }],
    kafkaGroups: [],
    groupLogs: [],
    added: 2,
  }
  expect(RPC.STATS.response.decode(encodeJson(stats))).toEqual(stats)
})

test.each<[RpcName, Sample[2], unknown, string]>([
  ['SQL', 'request', null, 'body'],
  ['SQL', 'request', { query: 'q', rowsMax: 0 }, 'body.rowsMax'],
  ['ACTIVITY', 'request', { brokers: [[1, -1]] }, 'body.brokers.0.1'],
  ['META_PROPOSE', 'response', { version: 1, result: [] }, 'body.result'],
  ['RESOLVE_FAILURES', 'response', ['done', 'lost'], 'body.1'],
  ['KAFKA_GROUPS', 'response', { groups: [] }, 'body'],
])('%s rejects the %s %j, and names %s', (name, side, value, path) => {
  const failure =
    side === 'request'
      ? { code: 'INVALID_REQUEST', outcome: 'no' }
      : { code: 'BAD_UPSTREAM_ANSWER', outcome: 'unknown' }
  expect(() => RPC[name][side].decode(encodeJson(value))).toThrow(
    expect.objectContaining({
      ...failure,
      message: expect.stringContaining(`${path} is missing or invalid`),
    }),
  )
})
