import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { TestCluster } from '@sluice/broker/testing'
import { parseProduceRequest, RpcMethod } from '@sluice/contracts'
import { BrokerError, encodeRecordBatch, toTopicName, withDedupEntries } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import * as fc from 'fast-check'
import { jumpHash } from '../src/produce/partition-hash.js'
import { messageIdempotencyKey } from '../src/produce/request-identity.js'
import { type Running, runWriteManager } from './running-write-manager.js'

const CLIENTS = { 'x-sluice-id-origin': 'client', 'x-sluice-retry': '1' }
const RETRY = { 'x-sluice-retry': '1' }

let first: Running
let second: Running
let producer: number

async function start(featureLevel = FEATURES.max): Promise<void> {
  const cluster = await TestCluster.start(3, { featureLevel })
  first = await runWriteManager({ WRITE_MANAGER_ID: 'write-manager-1' }, cluster)
  second = await runWriteManager({ WRITE_MANAGER_ID: 'write-manager-2' }, first.cluster)
  const hourAgo = Date.now() - 3_600_000
  first.cluster.metadata.propose({ kind: 'create-topic', at: hourAgo, topic: 'A', partitions: 1 })
  producer = await first.register('A')
}

async function stop(): Promise<void> {
  await second.stop()
  await first.stop()
  await first.cluster.close()
}

beforeEach(() => start())
afterEach(stop)

const produce = (
  manager: Running,
  body: Record<string, unknown>,
  headers: Record<string, string> = {},
): Promise<{ status: number; body: Record<string, unknown> }> =>
  manager.request('POST', '/producer/produce', { producer_id: producer, topic_name: 'A', ...body }, headers)

const requestId = (n: number): Record<string, string> => ({
  'x-request-id': n.toString(16).padStart(32, '0'),
})

function stored(partitions = 1): string[] {
  return Array.from({ length: partitions }, (_, i) => first.cluster.partition('A', i + 1).records())
    .flat()
    .map(({ value }) => Buffer.from(value!).toString())
}

/** The original partitions have settled, and added ones have not. */
async function grow(createdAt: number): Promise<void> {
  first.cluster.metadata.propose({ kind: 'add-partition', at: createdAt, topic: 'A' })
  const { length } = first.cluster.metadata.state.partitionsOf(toTopicName('A'))
  for (const manager of [first, second])
    await eventually(async () => {
      const { body } = await manager.request('GET', '/topics/A')
      expect(JSON.stringify(body)).toContain(`A.${length}`)
    })
}

function loseResponsesOf(method: number): void {
  first.cluster.script = async (call, next) => {
    const response = await next()
    if (call.method !== method) return response
    throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
  }
}

function heal(): void {
  first.cluster.script = (_call, next) => next()
}

describe('a message with an id of its own', () => {
  test('is stored once, and a retry through any write manager gets the same response', async () => {
    const request = { message: 'm', message_id: 'order-7' }
    const once = await produce(first, request)
    expect(once.body).toMatchObject({ partition: 'A.1', offset: 0 })
    expect(once.body).not.toHaveProperty('duplicate')
    for (const manager of [first, second]) {
      const again = await produce(manager, request)
      expect(again).toEqual({ status: 200, body: { ...once.body, duplicate: true } })
    }
    expect(stored()).toEqual(['m'])
  })

  test('is stored once when its response is lost', async () => {
    loseResponsesOf(RpcMethod.PRODUCE)
    first.timeOutFailuresOf(RpcMethod.PRODUCE)
    const lost = await produce(first, { message: 'm', message_id: 'a' })
    expect(lost.body).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown', retriable: true })
    heal()
    const again = await produce(second, { message: 'm', message_id: 'a' })
    expect(again.body).toMatchObject({ status: 'success', offset: 0, duplicate: true })
    expect(stored()).toEqual(['m'])
  })

  test('is stored once when it comes through both at the same time', async () => {
    const responses = await Promise.all(
      Array.from({ length: 40 }, (_, i) =>
        produce(i % 2 === 0 ? first : second, { message: 'm', message_id: `id-${i >> 1}` }),
      ),
    )
    expect(responses.map(({ status }) => status)).toEqual(new Array(40).fill(200))
    expect(responses.filter(({ body }) => body['duplicate'] === true)).toHaveLength(20)
    expect(stored()).toHaveLength(20)
  })

  test("is distinct from another producer's message with that id", async () => {
    await produce(first, { message: 'mine', message_id: 'a' })
    const other = await first.register('A')
    const response = await produce(second, { producer_id: other, message: 'theirs', message_id: 'a' })
    expect(response.body).not.toHaveProperty('duplicate')
    expect(stored()).toEqual(['mine', 'theirs'])
  })

  test('is reported as a duplicate in a batch whose other messages are stored', async () => {
    await produce(first, { messages: [{ message: 'b', message_id: 'b' }] })
    const { body } = await produce(second, {
      messages: ['a', 'b', 'c'].map((name) => ({ message: name, message_id: name })),
    })
    expect(body['messages']).toMatchObject([{ offset: 1 }, { offset: 0, duplicate: true }, { offset: 2 }])
    expect(stored()).toEqual(['b', 'a', 'c'])
  })

  test('keeps its partition after the topic grows', async () => {
    const ids = Array.from({ length: 30 }, (_, i) => `id-${i}`)
    for (const id of ids) await produce(first, { message: id, message_id: id })
    // Old enough for ids to be hashed to it, and still within the deduplication window.
    await grow(Date.now() - 60_000)
    const moved = new Set<unknown>()
    for (const id of ids) {
      const { body } = await produce(second, { message: id, message_id: id })
      expect(body).toMatchObject({ status: 'success', partition: 'A.1', duplicate: true })
    }
    for (const id of ids)
      moved.add((await produce(second, { message: id, message_id: `${id}-new` })).body['partition'])
    expect(moved).toEqual(new Set(['A.1', 'A.2']))
    expect(stored(2)).toHaveLength(60)
  })

  test('is not stored while a partition that may have it is unavailable', async () => {
    const ids = Array.from({ length: 8 }, (_, i) => `id-${i}`)
    for (const id of ids) await produce(first, { message: id, message_id: id })
    await grow(Date.now() - 60_000)
    first.cluster.moveLeader(first.cluster.groupOf('A', 1), 99)
    second.timeOutFailuresOf(RpcMethod.PRODUCE, RpcMethod.RESOLVE_KEYS)
    const responses = await Promise.all(ids.map((id) => produce(second, { message: id, message_id: id })))
    // The attempt or the wait may time out first. Either way, the outcome is unknown.
    for (const { body } of responses)
      expect(body).toMatchObject({
        status: 'failure',
        code: expect.stringMatching(/^(NO_QUORUM|TIMEOUT)$/),
        retriable: true,
      })
    expect(responses.some(({ body }) => body['outcome'] === 'unknown')).toBe(true)
    expect(first.cluster.partition('A', 2).records()).toEqual([])
  })

  test('goes to a new partition only when every write manager must have heard of it', async () => {
    await grow(Date.now())
    for (let i = 0; i < 20; i++) {
      const { body } = await produce(second, { message: 'm', message_id: `id-${i}` })
      expect(body).toMatchObject({ partition: 'A.1' })
    }
  })
})

describe("a request with the client's idempotency key", () => {
  test('is stored once, also as a batch, unless its content differs', async () => {
    const headers = { ...requestId(5), ...CLIENTS }
    const request = { messages: ['a', { message: 'b', key: 'k' }, 'a'] }
    const once = await produce(first, request, headers)
    expect(stored()).toEqual(['a', 'b', 'a'])
    const again = await produce(second, request, headers)
    const expected = (once.body['messages'] as object[]).map((one) => ({ ...one, duplicate: true }))
    expect(again.body['messages']).toEqual(expected)
    await produce(second, { messages: ['a', 'x'] }, headers)
    expect(stored()).toEqual(['a', 'b', 'a', 'a', 'x'])
  })

  const keyed = (n: number): Record<string, string> => ({ ...requestId(n), ...CLIENTS })
  const asDuplicates = (body: Record<string, unknown>): object[] =>
    (body['messages'] as object[]).map((one) => ({ ...one, duplicate: true }))

  test.each([
    ['plain', () => 'm'],
    ['keyed', (i: number) => ({ message: 'm', key: `k${i}` })],
    ['alternately plain and keyed', (i: number) => (i % 2 === 0 ? 'm' : { message: 'm', key: `k${i}` })],
  ])('is still recognised after 70,000 %s messages in other requests', async (_kind, messageAt) => {
    const once = await produce(first, { messages: ['pay', 'once'] }, keyed(1))
    const messages = Array.from({ length: 10_000 }, (_, i) => messageAt(i))
    for (let n = 2; n <= 8; n++) expect((await produce(first, { messages }, keyed(n))).status).toBe(200)
    const again = await produce(second, { messages: ['pay', 'once'] }, keyed(1))
    expect(again.body['messages']).toEqual(asDuplicates(once.body))
  })

  test('is recognised by its key alone if it declares that key unique', async () => {
    const send = (manager: Running, n: number, body: object) =>
      produce(manager, { ...body, unique_key: true }, { ...requestId(n), ...CLIENTS })
    const large = ['a', 'b', 'c'].map((letter) => letter.repeat(100_000))
    for (const manager of [first, second]) {
      expect((await send(manager, 1, { message: 'one' })).body).toMatchObject({ offset: 0 })
      expect((await send(manager, 2, { messages: large })).body).toMatchObject({
        messages: [{ offset: 1 }, { offset: 2 }, { offset: 3 }],
      })
    }
    expect((await send(second, 1, { message: 'other' })).body).toMatchObject({ offset: 0, duplicate: true })
    for (const body of [{ unique_key: 'yes' }, { unique_key: true, source: { id: 's', position: 1 } }])
      expect((await produce(first, { message: 'm', ...body })).body).toMatchObject({
        code: 'INVALID_REQUEST',
        field: 'unique_key',
      })
    expect(stored()).toEqual(['one', ...large])
  })

  test('is recognised by a write manager with other batch limits', async () => {
    await second.stop()
    second = await runWriteManager(
      { SLUICE_BATCH_RECORDS_MAX: '2', SLUICE_BATCH_BYTES_MAX: '1024' },
      first.cluster,
    )
    const messages = Array.from({ length: 9 }, (_, i) => String(i).repeat(100_000))
    const once = await produce(first, { messages }, keyed(1))
    expect((await produce(second, { messages }, keyed(1))).body['messages']).toEqual(asDuplicates(once.body))
  })

  test('is distinct from one with the same bytes in other fields', async () => {
    const variants = [
      ['ab', 'c'],
      ['a', 'bc'],
      [{ key: 'a', message: 'b' }, 'c'],
      [{ message: 'ab', headers: {} }, 'c'],
    ]
    for (const messages of variants) await produce(first, { messages }, keyed(1))
    expect(stored()).toHaveLength(8)
  })

  test('keeps its order in each partition and is stored once, whatever it mixes, also when the topic grows', async () => {
    const kinds = fc.record(
      { key: fc.constantFrom('a', 'b', 'c'), partition: fc.constantFrom(1, 2), message_id: fc.constant('') },
      { requiredKeys: [] },
    )
    const plain = fc.constant({})
    const shapes = fc.oneof(
      fc.array(fc.oneof(plain, kinds), { minLength: 2 }),
      fc.array(fc.oneof(plain, fc.constant({ message_id: '' })), { minLength: 2 }),
    )
    const requests = (await fc.sample(shapes, { seed: 26, numRuns: 60 })).map((shape, n) => ({
      headers: {
        'x-request-id': (Math.imul(n + 1, 0x9e3779b1) >>> 0).toString(16).padEnd(32, '0'),
        ...CLIENTS,
      },
      messages: shape.map((one, i) => ({
        ...one,
        message: `${n}/${i}`,
        ...('message_id' in one && { message_id: `${n}/${i}` }),
      })),
    }))
    await grow(Date.now() - 3_000_000)
    const responses = []
    for (const { messages, headers } of requests)
      responses.push((await produce(first, { messages }, headers)).body)
    for (const body of responses)
      for (const name of ['A.1', 'A.2']) {
        const places = body['messages'] as { partition: string; offset: number }[]
        const offsets = places.filter(({ partition }) => partition === name).map(({ offset }) => offset)
        expect(offsets).toEqual(offsets.toSorted((a, b) => a - b))
      }
    await grow(Date.now() - 60_000)
    for (const [n, { messages, headers }] of requests.entries())
      expect((await produce(second, { messages }, headers)).body['messages']).toEqual(
        asDuplicates(responses[n]!),
      )
    expect(stored(3).toSorted()).toEqual(
      requests.flatMap(({ messages }) => messages.map(({ message }) => message)).sort(),
    )
  })

  test('is stored once after a raise, if an attempt stored a key for each message, or for only some', async () => {
    await stop()
    await start(FEATURES.max - 1)
    const { cluster } = first
    const { appends } = (await cluster.partition('A').leader()).replica.leader()
    const at = Date.now()
    /** Stores one message of the nth request as a write manager did below feature level 5. */
    const storeUnshared = async (n: number, index: number, message: string): Promise<void> => {
      const [input] = parseProduceRequest({ producer_id: producer, topic: 'A', message }).messages
      const id = messageIdempotencyKey(requestId(n)['x-request-id']!, index, input!)
      const record = { timestamp: at, key: null, value: Buffer.from(message), headers: [] }
      const records = withDedupEntries([record], [{ id, at, first: 0, count: 1 }])
      await appends.produce(encodeRecordBatch({ records }))
    }
    await storeUnshared(1, 0, 'a')
    await storeUnshared(1, 1, 'b')
    await storeUnshared(2, 0, 'other')
    await storeUnshared(2, 1, 'd')
    for (const { id, host, port, uuid } of cluster.metadata.state.brokers())
      cluster.metadata.propose({
        kind: 'update-broker',
        at: Date.now(),
        id,
        host,
        port,
        uuid,
        features: FEATURES,
      })
    cluster.metadata.propose({
      kind: 'raise-feature-level',
      at: Date.now(),
      level: FEATURES.max,
    })
    await eventually(async () =>
      expect((await second.request('GET', '/settings')).body['feature_level']).toBe(FEATURES.max),
    )
    expect((await produce(second, { messages: ['a', 'b'] }, keyed(1))).body['messages']).toMatchObject([
      { offset: 0, duplicate: true },
      { offset: 1, duplicate: true },
    ])
    const rest = await produce(second, { messages: ['c', 'd', 'e'] }, keyed(2))
    expect(rest.body['messages']).toMatchObject([
      { offset: 4 },
      { offset: 3, duplicate: true },
      { offset: 5 },
    ])
    expect((await produce(first, { messages: ['c', 'd', 'e'] }, keyed(2))).body['messages']).toEqual(
      asDuplicates(rest.body),
    )
    expect(stored()).toEqual(['a', 'b', 'other', 'd', 'c', 'e'])
  })
})

describe('a request that the load balancer retries on a second write manager', () => {
  beforeEach(async () => {
    await grow(Date.now())
    await grow(Date.now())
  })

  test('is stored once, wherever the first one has put it', async () => {
    for (let n = 1; n <= 6; n++) {
      const once = await produce(first, { message: `m${n}` }, requestId(n))
      const again = await produce(second, { message: `m${n}` }, { ...requestId(n), ...RETRY })
      expect(again.body).toEqual({ ...once.body, duplicate: true })
    }
    expect(stored(3)).toHaveLength(6)
  })

  test('is stored if the first attempt was not, and fences that attempt', async () => {
    await produce(second, { message: 'turns' })
    let late: (() => void) | undefined
    const blocked = new Promise<void>((resolve) => (late = resolve))
    let held = 0
    first.cluster.script = async (call, next) => {
      // The first batch is in a socket's buffer for a while.
      if (call.method === RpcMethod.PRODUCE && held++ === 0) await blocked
      return next()
    }
    const slow = produce(first, { message: 'm' }, requestId(9))
    await eventually(() => expect(held).toBe(1))
    const retried = await produce(second, { message: 'm' }, { ...requestId(9), ...RETRY })
    expect(retried.body).toMatchObject({ status: 'success' })
    late!()
    await slow
    expect(stored(3).toSorted()).toEqual(['m', 'turns'])
  })

  test('of several messages without keys is stored once', async () => {
    const request = { messages: Array.from({ length: 25 }, (_, i) => `m${i}`) }
    const once = await produce(first, request, requestId(11))
    const again = await produce(second, request, { ...requestId(11), ...RETRY })
    const places = (body: Record<string, unknown>): unknown[] =>
      (body['messages'] as { partition: string; offset: number }[]).map(({ partition, offset }) => [
        partition,
        offset,
      ])
    expect(places(again.body)).toEqual(places(once.body))
    expect(stored(3)).toHaveLength(25)
  })

  test('is not stored while a partition that may have it is unavailable', async () => {
    first.cluster.moveLeader(first.cluster.groupOf('A', 2), 99)
    second.timeOutFailuresOf(RpcMethod.PRODUCE, RpcMethod.RESOLVE_KEYS)
    const responses = await Promise.all(
      [21, 22, 23].map((n) => produce(second, { message: 'm' }, { ...requestId(n), ...RETRY })),
    )
    for (const { body } of responses) expect(body).toMatchObject({ status: 'failure', retriable: true })
    expect(stored(3)).toEqual([])
  })
})

test('one more bucket moves only what goes into it', () => {
  const counts = new Array<number>(10).fill(0)
  for (let i = 0; i < 20_000; i++) {
    const seed = Math.imul(i + 1, 0x9e3779b1) >>> 0
    let before = jumpHash(seed, 1)
    assert.equal(before, 0)
    for (let buckets = 2; buckets <= 10; buckets++) {
      const now = jumpHash(seed, buckets)
      if (now !== before) assert.equal(now, buckets - 1)
      before = now
    }
    counts[before]!++
  }
  for (const count of counts) {
    expect(count).toBeGreaterThan(1700)
    expect(count).toBeLessThan(2300)
  }
})

describe('a request with `after`', () => {
  const batch = (n: number, fields: object = {}, manager = first) =>
    produce(manager, { messages: [`m${n}`], ...fields }, { ...CLIENTS, ...requestId(n) })
  const after = (n: number) => ({ after: requestId(n)['x-request-id'] })

  test('fails without storing anything unless this write manager has stored the previous one', async () => {
    expect((await batch(1)).status).toBe(200)
    expect((await batch(2, { messages: [{ message: 'x', partition: 9 }] })).status).toBe(404)
    const rejected = [await batch(3, after(1), second), await batch(4, after(2)), await batch(5, after(5))]
    for (const { body } of rejected) expect(body).toMatchObject({ code: 'OUT_OF_ORDER', outcome: 'no' })
    expect((await batch(6, after(1))).status).toBe(200)
    expect(stored()).toEqual(['m1', 'm6'])
  })

  test('fails if the previous one fails while both are in flight', async () => {
    const { promise: arrived, resolve: arrive } = withResolvers()
    const { promise: failing, resolve: fail } = withResolvers()
    first.cluster.script = async (call, next) => {
      if (call.method !== RpcMethod.PRODUCE) return next()
      first.cluster.script = (_call, proceed) => proceed()
      arrive()
      await failing
      throw new BrokerError('CORRUPT_BATCH', 'damaged', { outcome: 'no' })
    }
    const previous = batch(1)
    await arrived
    const pipelined = batch(2, after(1))
    await first.request('GET', '/topics/A')
    fail()
    expect([(await previous).body['code'], (await pipelined).body['code']]).toEqual([
      'CORRUPT_BATCH',
      'OUT_OF_ORDER',
    ])
    expect(stored()).toEqual([])
  })
})

function withResolvers(): { promise: Promise<void>; resolve: () => void } {
  let resolve = (): void => undefined
  return { promise: new Promise<void>((done) => (resolve = done)), resolve }
}
