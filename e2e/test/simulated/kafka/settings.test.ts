import { afterEach, expect, test } from '@jest/globals'
import { ManagerHeader } from '@sluice/contracts'
import { type BatchInput, encodeRecordBatch, splitBatches } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import {
  ALTER_CONFIGS,
  CREATE_TOPICS,
  DESCRIBE_CONFIGS,
  ErrorCode,
  FETCH,
  LIST_OFFSETS,
  PRODUCE,
} from '@sluice/kafka-protocol'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { messagesOf } from '../api/queries.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 60_000
const HOUR_MS = 3_600_000
const TRANSIENT: readonly number[] = [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.REQUEST_TIMED_OUT]

let producerId = 0n
const opened: WireClient[] = []

useCluster({ env: { SLUICE_KAFKA_TRANSACTION_TIMEOUT_MS_MAX: String(HOUR_MS) } })
afterEach(() => {
  for (const client of opened.splice(0)) client.socket.destroy()
})

async function open(index = 0): Promise<WireClient> {
  opened.push(await WireClient.open(cluster.kafkaBrokers[index]!))
  return opened.at(-1)!
}

async function settled<Result extends { readonly errorCode: number }>(
  send: () => Promise<Result>,
): Promise<Result> {
  let result: Result | undefined
  await eventually(async () => expect(TRANSIENT).not.toContain((result = await send()).errorCode), WAIT_MS)
  return result!
}

async function leaderOf(topic: string): Promise<WireClient> {
  return open((await cluster.leaderOf(`${topic}.1`)).id - 1)
}

async function create(name: string, values: Record<string, string | null>): Promise<void> {
  const configs = Object.entries(values).map(([key, value]) => ({ name: key, value }))
  const topics = [{ name, numPartitions: 1, replicationFactor: 3, configs }]
  const client = await open()
  const { errorCode } = await settled(
    async () => (await client.send(CREATE_TOPICS, 7, { topics })).topics[0]!,
  )
  expect([ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS]).toContain(errorCode)
}

/** Each batch has a producer of its own, so it can be retried. */
const batchAt = (...timestamps: number[]): BatchInput => ({
  records: timestamps.map((timestamp) => ({ timestamp, key: null, value: Buffer.from('v'), headers: [] })),
  producerId: ++producerId,
  producerEpoch: 0,
  baseSequence: 0,
})

const produce = (name: string, batch: BatchInput, acks = -1) =>
  settled(async () => {
    const request = { acks, topicData: [{ name, partitionData: [{ records: encodeRecordBatch(batch) }] }] }
    return (await (await leaderOf(name)).send(PRODUCE, 9, request)).responses[0]!.partitionResponses[0]!
  })

const timestampsOf = async (topic: string) => (await messagesOf(topic)).map(({ timestamp }) => timestamp)

test('with LogAppendTime, all producers, retries, consumers and searches see the append time', async () => {
  const topic = 'dated'
  await create(topic, { 'message.timestamp.type': 'LogAppendTime', 'message.timestamp.before.max.ms': '1' })
  const batch = batchAt(5, 5_000_000)
  const { logAppendTimeMs: time } = await produce(topic, batch)
  expect(Math.abs(time - Date.now())).toBeLessThan(HOUR_MS)
  const publish = () => sluice.publish(topic, 'v', { timestamp: 7, dedupKey: 'once' })
  const { timestamp } = await publish()
  expect(timestamp).toBeGreaterThanOrEqual(time)
  expect(await publish()).toMatchObject({ timestamp, duplicate: true })
  expect(await produce(topic, batch)).toMatchObject({ baseOffset: 0, logAppendTimeMs: time })
  expect(await timestampsOf(topic)).toEqual([time, time, timestamp])
  await sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
  expect(await sluice.job(await publish()).status()).toMatchObject({ state: 'waiting' })

  const { records } = await settled(async () => {
    const topics = [{ topic, partitions: [{ partitionMaxBytes: 1e6 }] }]
    return (await (await leaderOf(topic)).send(FETCH, 12, { topics })).responses[0]!.partitions[0]!
  })
  const fetched = Buffer.from(splitBatches(Buffer.concat(records)).batches[0]!)
  expect({ attributes: fetched.readInt16BE(21), hasOwnHeader: fetched.includes('sluice.') }).toEqual({
    attributes: 8,
    hasOwnHeader: false,
  })
  const found = await settled(async () => {
    const topics = [{ name: topic, partitions: [{ timestamp: time }] }]
    return (await (await leaderOf(topic)).send(LIST_OFFSETS, 7, { topics })).topics[0]!.partitions[0]!
  })
  expect(found).toMatchObject({ offset: 0, timestamp: time })
})

test('timestamp bounds reject the messages of producers, but not a dead letter', async () => {
  const topic = 'bounded'
  await create(topic, { 'message.timestamp.difference.max.ms': '3.6E6' })
  const now = Date.now()
  for (const timestamp of [now - 2 * HOUR_MS, now + 2 * HOUR_MS]) {
    expect(await produce(topic, batchAt(now, timestamp))).toMatchObject({
      errorCode: ErrorCode.INVALID_TIMESTAMP,
      recordErrors: [{ batchIndex: 1 }],
    })
    await expect(sluice.publish(topic, 'v', { timestamp })).rejects.toThrow('more than 3600000 ms')
  }
  expect(await produce(topic, batchAt(now, -1))).toMatchObject({ baseOffset: 0, logAppendTimeMs: -1 })
  expect((await sluice.request('GET', `/topics/${topic}`))['kafka_settings']).toEqual({
    'message.timestamp.before.max.ms': '3600000',
    'message.timestamp.after.max.ms': '3600000',
  })

  await sluice.publish('jobs', 'old', { timestamp: 7 })
  const stop = new AbortController()
  const options = {
    maxDeliveries: 1,
    deadLetterTopic: topic,
    signal: stop.signal,
    onError: () => stop.abort(),
  }
  await sluice.work('jobs', options, () => Promise.reject(new Error('failed')))
  await eventually(async () => expect(await timestampsOf(topic)).toEqual([now, -1, 7]), WAIT_MS)
})

test('the retry of a stored batch succeeds although its timestamp is no longer within the bounds', async () => {
  const topic = 'aged'
  await create(topic, {})
  const batch = batchAt(5)
  expect(await produce(topic, batch)).toMatchObject({ errorCode: 0 })
  const configs = [{ name: 'message.timestamp.before.max.ms', value: '1000' }]
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  await settled(async () => (await (await open()).send(ALTER_CONFIGS, 2, { resources })).responses[0]!)
  await eventually(
    async () =>
      expect(await produce(topic, batchAt(5))).toMatchObject({ errorCode: ErrorCode.INVALID_TIMESTAMP }),
    WAIT_MS,
  )
  expect(await produce(topic, batch)).toMatchObject({ errorCode: 0, baseOffset: 0 })
})

test('an old timestamp has an unknown outcome if the load balancer has resent its request', async () => {
  const topic = 'resent'
  await create(topic, { 'message.timestamp.before.max.ms': '1000' })
  const producer = await cluster.api.registerProducer(topic)
  const publish = async (headers: Record<string, string>): Promise<unknown> => {
    const response = await fetch(
      `http://127.0.0.1:${cluster.process('write-manager').port}/producer/produce`,
      {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'x-request-id': 'a'.repeat(32), ...headers },
        body: JSON.stringify({ topic, producer_id: producer, message: 'v', timestamp: 5 }),
      },
    )
    return response.json()
  }
  await eventually(async () => {
    expect([await publish({}), await publish({ [ManagerHeader.RETRY]: '1' })]).toMatchObject([
      { field: 'timestamp', outcome: 'no' },
      { field: 'timestamp', outcome: 'unknown' },
    ])
  }, WAIT_MS)
})

test('an aged HTTP retry succeeds if its messages are stored, and has outcome no only if none can be', async () => {
  const topic = 'aged-http'
  await create(topic, {})
  const producer = await cluster.api.registerProducer(topic)
  const publish = async (fields: object, key?: string): Promise<unknown> => {
    const response = await fetch(`http://127.0.0.1:${cluster.port}/producer/produce`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(key !== undefined && { 'idempotency-key': key.repeat(32) }),
      },
      body: JSON.stringify({ topic, producer_id: producer, ...fields }),
    })
    return response.json()
  }
  const old = { message: 'v', timestamp: 5 }
  const named = { ...old, message_id: 'm' }
  const sourced = { ...old, source: { id: 's', position: 1 } }
  const publishEach = async (): Promise<unknown[]> => [
    await publish(old, 'a'),
    await publish(named),
    await publish({ ...old, dedup_key: 'd' }),
    await publish({ messages: [old, old] }, 'b'),
    await publish(sourced),
  ]
  await publishEach()
  const configs = [{ name: 'message.timestamp.before.max.ms', value: String(HOUR_MS) }]
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  await settled(async () => (await (await open()).send(ALTER_CONFIGS, 2, { resources })).responses[0]!)
  await eventually(async () => expect(await publish(old)).toMatchObject({ outcome: 'no' }), WAIT_MS)

  const duplicate = (offset: number): object => ({ offset, duplicate: true })
  const unknown = { code: 'INVALID_REQUEST', outcome: 'unknown' }
  expect(await publishEach()).toMatchObject([
    ...[0, 1, 2].map(duplicate),
    { messages: [3, 4].map(duplicate) },
    unknown,
  ])
  expect(await publish({ messages: [named, old] })).toMatchObject(unknown)
  expect(await publish({ ...old, timestamp: Date.now() - HOUR_MS - 100 }, 'c')).toMatchObject(unknown)
  expect(await publish(old, 'c')).toMatchObject({ outcome: 'no' })
  expect(await publish({ message: 'v' }, 'c')).toMatchObject({ status: 'success' })

  await sluice.publish(topic, 'v')
  const batch = [5, Date.now() - HOUR_MS - 100, Date.now()].map((timestamp) =>
    sluice.publish(topic, 'v', { timestamp }),
  )
  const rejected = { reason: { outcome: 'no' } }
  expect(await Promise.allSettled(batch)).toMatchObject([rejected, rejected, { status: 'fulfilled' }])
})

test('a broker reports the timeouts of transactions and members that it enforces', async () => {
  const resources = [{ resourceType: 4, resourceName: '1' }]
  const { results } = await (await open()).send(DESCRIBE_CONFIGS, 4, { resources })
  expect(Object.fromEntries(results[0]!.configs.map(({ name, value }) => [name, value]))).toMatchObject({
    'transaction.max.timeout.ms': String(HOUR_MS),
    'transactional.id.expiration.ms': String(7 * 24 * HOUR_MS),
    'group.consumer.session.timeout.ms': '45000',
  })
})

test('a described configuration can be copied and written back, and a repeated resource has one result', async () => {
  const client = await open()
  const resourceOf = (resourceName: string) => ({ resourceType: 2, resourceName })
  const described = async (topic: string) => {
    const resources = Array.from({ length: 1000 }, () => resourceOf(topic))
    const { results } = await client.send(DESCRIBE_CONFIGS, 4, { resources })
    expect(results).toMatchObject([{ errorCode: 0 }])
    return Object.fromEntries(results[0]!.configs.map(({ name, value }) => [name, value]))
  }
  await create('original', { 'cleanup.policy': 'compact', 'retention.ms': '5', 'local.retention.ms': '1' })
  const values = await described('original')
  await create('copy', values)
  const change = {
    ...resourceOf('original'),
    configs: Object.entries(values).map(([name, value]) => ({ name, value })),
  }
  const alter = (...resources: (typeof change)[]) =>
    settled(async () => (await client.send(ALTER_CONFIGS, 2, { resources })).responses[0]!)
  expect(await alter(change)).toMatchObject({ errorCode: 0 })
  expect(await alter(change, change)).toMatchObject({ errorCode: ErrorCode.INVALID_REQUEST })
  expect([await described('original'), await described('copy')]).toEqual([values, values])
})

test('min.insync.replicas=3 acknowledges only acks=1 while a broker is down', async () => {
  const topic = 'safe'
  await create(topic, { 'min.insync.replicas': '3' })
  const succeeds = (batch: BatchInput) =>
    eventually(async () => expect(await produce(topic, batch)).toMatchObject({ errorCode: 0 }), WAIT_MS)
  await succeeds(batchAt(1))
  await sluice.publish(topic, 'v')
  const { name } = await cluster.leaderOf(`${topic}.1`)
  const follower = cluster.processes().find((one) => one.kind === 'broker' && one.name !== name)!
  await cluster.whileDown(follower, async () => {
    expect(await produce(topic, batchAt(2))).toMatchObject({ errorCode: ErrorCode.NOT_ENOUGH_REPLICAS })
    expect(await produce(topic, batchAt(3), 1)).toMatchObject({ errorCode: 0 })
  })
  await succeeds(batchAt(4))
})
