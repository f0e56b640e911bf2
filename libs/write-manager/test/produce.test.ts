import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { decodeJson, RPC, RpcMethod } from '@sluice/contracts'
import { BrokerError, clockOffsetOf } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { partitionIndexOfKey } from '../src/produce/partition-hash.js'
import { type Running, runWriteManager } from './running-write-manager.js'

let running: Running

beforeEach(async () => {
  running = await runWriteManager()
})

afterEach(() => running.stop())

function values(topic: string, partition = 1): string[] {
  return running.cluster
    .partition(topic, partition)
    .records()
    .map(({ value }) => Buffer.from(value!).toString())
}

describe('POST /producer/produce, one message', () => {
  test('returns the partition, offset and timestamp once the message is stored', async () => {
    const producer = await running.register('A')
    for (const offset of [0, 1]) {
      const response = await running.request('POST', '/producer/produce', {
        producer_id: producer,
        topic_name: 'A',
        message: `m${offset}`,
      })
      expect(response).toEqual({
        status: 200,
        body: {
          status: 'success',
          partition: 'A.1',
          offset,
          timestamp: expect.any(Number),
          durability: 'quorum',
          message: `Producer ID ${producer} published in topic A`,
        },
      })
    }
    expect(values('A')).toEqual(['m0', 'm1'])
  })

  test("the producer's clock offset is stored with the messages that it timestamped", async () => {
    const request = { producer_id: await running.register('A'), topic_name: 'A', clock_offset_ms: -500 }
    const messages = [{ message: 'a', timestamp: 10_000 }, 'b']
    expect((await running.request('POST', '/producer/produce', { ...request, messages })).status).toBe(200)
    expect(running.cluster.partition('A').records().map(clockOffsetOf)).toEqual([-500, undefined])
    const wrong = await running.request('POST', '/producer/produce', {
      ...request,
      message: 'c',
      clock_offset_ms: 'fast',
    })
    expect(wrong).toMatchObject({ status: 400, body: { code: 'INVALID_REQUEST', field: 'clock_offset_ms' } })
    expect(values('A')).toEqual(['a', 'b'])
  })

  test('the id may be text and the topic may be called topic; key, headers, bytes and time are stored', async () => {
    const producer = await running.register('A')
    const response = await running.request('POST', '/producer/produce', {
      producer_id: String(producer),
      topic: 'A',
      message_base64: Buffer.from([0, 255]).toString('base64'),
      key: 'k',
      headers: { trace: 'ä' },
      timestamp: 1234,
    })
    expect(response.body).toMatchObject({ status: 'success', timestamp: 1234 })
    const [record] = running.cluster.partition('A').records()
    expect(record).toMatchObject({ timestamp: 1234 })
    expect(record!.headers[0]).toMatchObject({ key: 'trace' })
    expect([...record!.value!]).toEqual([0, 255])
    expect(Buffer.from(record!.key!).toString()).toBe('k')
    expect(Buffer.from(record!.headers[0]!.value!).toString()).toBe('ä')
  })

  test('concurrent requests share few batches, and each has its own offset', async () => {
    const producer = await running.register('A')
    const responses = await Promise.all(
      Array.from({ length: 60 }, (_, i) =>
        running.request('POST', '/producer/produce', {
          producer_id: producer,
          topic_name: 'A',
          message: `${i}`,
        }),
      ),
    )
    const offsets = responses.map(({ body }) => Number(body['offset']))
    expect(offsets.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 60 }, (_, i) => i))
    expect(values('A').map(Number)).toEqual(
      Array.from({ length: 60 }, (_, offset) => offsets.indexOf(offset)),
    )
    expect(running.cluster.callsOf(RpcMethod.PRODUCE).length).toBeLessThan(30)
  })

  test('without a key the partitions take turns, with one the key decides', async () => {
    await running.request('POST', '/topics', { topic_name: 'A', partitions: 3 })
    const producer = await running.register('A')
    const produce = async (fields: object): Promise<unknown> =>
      (
        await running.request('POST', '/producer/produce', {
          producer_id: producer,
          topic_name: 'A',
          message: 'm',
          ...fields,
        })
      ).body['partition']
    const turns = [await produce({}), await produce({}), await produce({})]
    expect(new Set(turns)).toEqual(new Set(['A.1', 'A.2', 'A.3']))
    const keyed = `A.${partitionIndexOfKey(Buffer.from('k'), 3) + 1}`
    expect([await produce({ key: 'k' }), await produce({ key: 'k' })]).toEqual([keyed, keyed])
    expect(await produce({ partition: 2 })).toBe('A.2')
    expect(await produce({ partition: 'A.3' })).toBe('A.3')
  })

  test('a partition without a leader is left out for messages that may go anywhere', async () => {
    await running.request('POST', '/topics', { topic_name: 'A', partitions: 2 })
    const producer = await running.register('A')
    running.cluster.moveLeader(running.cluster.groupOf('A', 1), 99)
    running.timeOutFailuresOf(RpcMethod.PRODUCE)
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    // If the manager notices the deadline before the rejection arrives, the outcome is unknown.
    await eventually(async () => {
      expect(await running.request('POST', '/producer/produce', { ...message, partition: 1 })).toMatchObject({
        status: 503,
        body: { code: 'NO_QUORUM', outcome: 'no', component: 'broker' },
      })
    })
    for (let i = 0; i < 3; i++)
      expect((await running.request('POST', '/producer/produce', message)).body).toMatchObject({
        partition: 'A.2',
      })
  })

  test('a lost response causes TIMEOUT with an unknown outcome, and later messages are stored after it', async () => {
    const producer = await running.register('A')
    const message = { producer_id: producer, topic_name: 'A', message: 'm' }
    running.cluster.script = async (call, next) => {
      const response = await next()
      if (call.method !== RpcMethod.PRODUCE) return response
      throw new BrokerError('CONNECTION_LOST', 'gone', { outcome: 'unknown' })
    }
    running.timeOutFailuresOf(RpcMethod.PRODUCE)
    const lost = await running.request('POST', '/producer/produce', { ...message, message: 'lost' })
    expect(lost).toMatchObject({
      status: 504,
      body: { code: 'TIMEOUT', outcome: 'unknown', retriable: true },
    })
    running.cluster.script = (_call, next) => next()
    expect((await running.request('POST', '/producer/produce', message)).body).toMatchObject({ offset: 1 })
    expect(values('A')).toEqual(['lost', 'm'])
    expect(
      running.cluster
        .partition('A')
        .headers()
        .map(({ baseSequence }) => baseSequence),
    ).toEqual([0, 1])
  })
})

describe('POST /producer/produce, a list', () => {
  test('goes to one partition, and the response keeps its order', async () => {
    await running.request('POST', '/topics', { topic_name: 'A', partitions: 3 })
    const producer = await running.register('A')
    const response = await running.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      messages: ['a', { message: 'b' }, { message: 'c' }],
    })
    const at = (offset: number): unknown => ({ partition: 'A.1', offset, timestamp: expect.any(Number) })
    expect(response.body).toEqual({
      status: 'success',
      count: 3,
      durability: 'quorum',
      messages: [at(0), at(1), at(2)],
      message: `Producer ID ${producer} published in topic A`,
    })
    expect(running.cluster.callsOf(RpcMethod.PRODUCE)).toHaveLength(1)
  })

  test('is spread by keys and explicit partitions, and the response keeps its order', async () => {
    await running.request('POST', '/topics', { topic_name: 'A', partitions: 3 })
    const producer = await running.register('A')
    const response = await running.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      messages: [
        { message: 'a', partition: 3 },
        { message: 'b', partition: 1 },
        { message: 'c', partition: 3 },
      ],
    })
    expect(response.body['messages']).toMatchObject([
      { partition: 'A.3', offset: 0 },
      { partition: 'A.1', offset: 0 },
      { partition: 'A.3', offset: 1 },
    ])
    expect(values('A', 3)).toEqual(['a', 'c'])
  })

  test('more than a batch holds is stored in order in several', async () => {
    await running.stop()
    running = await runWriteManager({ SLUICE_BATCH_RECORDS_MAX: '100' })
    const producer = await running.register('A')
    const messages = Array.from({ length: 950 }, (_, i) => `${i}`)
    const response = await running.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      messages,
    })
    expect(response.body).toMatchObject({ count: 950 })
    expect(values('A')).toEqual(messages)
    expect(running.cluster.callsOf(RpcMethod.PRODUCE)).toHaveLength(10)
  })

  test('fails if one partition fails, and reports what is stored', async () => {
    await running.request('POST', '/topics', { topic_name: 'A', partitions: 2 })
    const producer = await running.register('A')
    running.cluster.script = ({ method, payload }, next) => {
      if (
        method === RpcMethod.PRODUCE &&
        RPC.PRODUCE.request.decode(payload).raftGroupId === running.cluster.groupOf('A', 2)
      )
        throw new BrokerError('OVERLOADED', 'its disk is full', { component: 'broker', outcome: 'no' })
      return next()
    }
    const response = await running.request('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'A',
      messages: [
        { message: 'a', partition: 1 },
        { message: 'b', partition: 2 },
        { message: 'c', partition: 1 },
      ],
    })
    expect(response).toMatchObject({ status: 503, body: { code: 'OVERLOADED', outcome: 'unknown' } })
    expect(response.body['message']).toContain('2 of 3 messages are certainly stored')
    expect(response.body['message']).toContain('messages[0,2] stored in A.1 from offset 0')
    expect(response.body['message']).toContain('messages[1] not stored in A.2')
    expect(values('A')).toEqual(['a', 'c'])
  })
})

test('a topic grows by a partition when it passes the threshold, and its messages spread', async () => {
  await running.stop()
  running = await runWriteManager({ SLUICE_PARTITION_MESSAGES_MAX: '5' })
  const producer = await running.register('A')
  const produce = (): Promise<unknown> =>
    running.request('POST', '/producer/produce', { producer_id: producer, topic_name: 'A', message: 'm' })
  for (let i = 0; i < 5; i++) await produce()
  await eventually(async () => {
    expect((await running.request('GET', '/topics/A')).body['partitions']).toEqual(['A.1', 'A.2'])
  })
  await produce()
  await produce()
  expect(running.cluster.partition('A', 2).end).toBeGreaterThan(0)
  const added = running.cluster.metadata.log.filter(([, command]) => command.kind === 'add-partition')
  expect(added).toHaveLength(1)
})

test('a process that stops lets a topic finish its growth', async () => {
  await running.stop()
  running = await runWriteManager({ SLUICE_PARTITION_MESSAGES_MAX: '1' })
  const producer = await running.register('A')
  const { cluster, manager } = running
  let isGrowing = false
  cluster.script = async (call, next) => {
    if (call.method === RpcMethod.META_PROPOSE)
      if ((decodeJson(call.payload) as { kind: string }).kind === 'add-partition') {
        isGrowing = true
        await eventually(() => expect(manager.app.server.listening).toBe(false))
      }
    return next()
  }
  await running.request('POST', '/producer/produce', { producer_id: producer, topic: 'A', message: 'm' })
  await eventually(() => expect(isGrowing).toBe(true))
  await manager.stop()
  expect(cluster.metadata.state.partitionsOf('A')).toHaveLength(2)
})
