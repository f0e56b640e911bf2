import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { Api } from '../../src/api.js'
import { checkConsumers } from '../../src/behind/consumer-check.js'
import { readLargeResponses } from '../../src/behind/large-responses.js'
import { Reading } from '../../src/behind/reading.js'
import { readSmallResponses } from '../../src/behind/small-responses.js'
import { FakeCluster } from '../fake-cluster.js'

const ONE = '{"partition":"t.1","offset":0}'
const NOTHING_LEFT = '{"status":"failure","code":"NO_MESSAGES"}'

describe('a reading', () => {
  let now: number
  let reading: Reading

  beforeEach(() => {
    now = 1000
    reading = new Reading({
      topic: 't',
      seconds: 4,
      groups: 1,
      readersPerGroup: 2,
      consumerIds: [7, 8],
      now: () => now,
    })
    reading.begin()
  })

  test('counts messages within its duration, and records later ones', () => {
    const group = reading.groups[0]!
    const consumer = group.consumer!
    reading.responded(group, consumer, 200, ONE)
    now += 4000
    reading.responded(group, consumer, 200, '{"partition":"t.1","offset":1}')
    expect(reading.isOver).toBe(true)
    expect(reading.figures()).toMatchObject({ messages: 1, calls: 1, seconds: 4 })
    expect(consumer.received.check().distinct).toBe(2)
  })

  test('switches all workers to the next consumer once at the end of the topic', () => {
    const group = reading.groups[0]!
    const first = group.consumer!
    reading.responded(group, first, 404, NOTHING_LEFT)
    reading.responded(group, first, 200, '{"count":0,"messages":[]}')
    expect(first).toMatchObject({ id: 7, isAtEnd: true })
    expect(group.consumer).toMatchObject({ id: 8, isAtEnd: false })
  })

  test('takes the time until its last message when no consumer is left', () => {
    const group = reading.groups[0]!
    now += 500
    reading.responded(group, group.consumer!, 200, ONE)
    now += 500
    reading.responded(group, group.consumer!, 404, NOTHING_LEFT)
    reading.responded(group, group.consumer!, 404, NOTHING_LEFT)
    expect(group.consumer).toBeUndefined()
    expect(reading.figures().seconds).toBe(0.5)
  })

  test('counts error responses and malformed responses by reason', () => {
    const group = reading.groups[0]!
    reading.responded(group, group.consumer!, 504, 'late')
    reading.responded(group, group.consumer!, 504, 'late')
    reading.responded(group, group.consumer!, 404, '{"code":"TOPIC_NOT_FOUND"}')
    reading.responded(group, group.consumer!, 200, '{"partition":"t.1"}')
    expect([...reading.figures().failures]).toEqual([
      ['status 504: late', 2],
      ['status 404: {"code":"TOPIC_NOT_FOUND"}', 1],
      ['the response has a message without an offset', 1],
    ])
  })
})

describe.each([
  ['one message a call', (url: string, reading: Reading) => readSmallResponses(url, reading)],
  ['many messages a call', (url: string, reading: Reading) => readLargeResponses(url, reading, 10)],
])('consumers that receive %s', (_name, read) => {
  const stored = 40
  let cluster: FakeCluster
  let api: Api

  beforeEach(async () => {
    cluster = await FakeCluster.start()
    api = new Api(cluster.url)
    const producer = await api.registerProducer('t')
    await api.produce(
      't',
      producer,
      Array.from({ length: stored }, () => 'x'),
    )
  })

  afterEach(() => cluster.stop())

  async function run(readersPerGroup: number): Promise<Reading> {
    const consumerIds = await Promise.all([1, 2, 3].map(() => api.registerConsumer('t')))
    const reading = new Reading({ topic: 't', seconds: 20, groups: 1, readersPerGroup, consumerIds })
    await read(cluster.url, reading)
    return reading
  }

  test.each([1, 4])('read whole topics with one consumer after the other, %i at a time', async (readers) => {
    const reading = await run(readers)
    expect(reading.figures()).toMatchObject({ messages: 3 * stored, failures: new Map() })
    expect(reading.figures().longestMs).toBeGreaterThan(0)
    expect(await checkConsumers(api, reading, stored)).toEqual({ missing: 0, doubled: 0, disordered: 0 })
  })

  test('miss a message that the cluster does not deliver', async () => {
    cluster.skippedOffset = 20
    const reading = await run(1)
    expect(await checkConsumers(api, reading, stored)).toEqual({ missing: 3, doubled: 0, disordered: 0 })
  })

  test('notice messages that the cluster delivers twice', async () => {
    cluster.repeatedOffset = 20
    const reading = await run(1)
    const faults = await checkConsumers(api, reading, stored)
    expect(faults.missing).toBe(0)
    expect(faults.doubled).toBeGreaterThanOrEqual(3)
  })

  test('count requests whose connection is closed without a response', async () => {
    cluster.dropsCalls = true
    const reading = new Reading({ topic: 't', seconds: 0.2, groups: 1, readersPerGroup: 1, consumerIds: [1] })
    await read(cluster.url, reading)
    const { messages, failures } = reading.figures()
    expect(messages).toBe(0)
    expect([...failures.values()].reduce((sum, count) => sum + count, 0)).toBeGreaterThan(0)
  })
})
