import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { publish, type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A')
  await publish(
    running.cluster,
    { topic: 'A' },
    Array.from({ length: 10 }, (_, i) => `m${i}`),
  )
})

afterEach(() => running.stop())

const texts = (body: Record<string, unknown>): unknown[] =>
  (body['messages'] as { message: unknown }[]).map(({ message }) => message)

describe('a consumer that was overtaken by deletion', () => {
  test('resumes at the oldest message, and the response has the skipped count', async () => {
    const consumer = await running.register('A')
    await running.consume(consumer, 'A', { max_messages: 2 })
    await running.cluster.partition('A', 1).trim(7)
    const { body } = await running.consume(consumer, 'A')
    expect(body).toMatchObject({ message: 'm7', offset: 7, skipped: { 'A.1': 5 } })
    const next = await running.consume(consumer, 'A', { max_messages: 5 })
    expect(texts(next.body)).toEqual(['m8', 'm9'])
    expect(next.body).not.toHaveProperty('skipped')
  })

  test('gets an error for every request until it seeks, if it is configured to', async () => {
    const consumer = await running.register('A', { auto_offset_reset: 'none' })
    await running.cluster.partition('A', 1).trim(7)
    for (const more of [{}, { max_messages: 3 }])
      expect(await running.consume(consumer, 'A', more)).toMatchObject({
        status: 416,
        body: { code: 'OFFSET_OUT_OF_RANGE', component: 'broker', retriable: false, outcome: 'no' },
      })
    await running.request('POST', '/consumer/seek', {
      consumer_id: consumer,
      topic_name: 'A',
      to: 'earliest',
    })
    expect((await running.consume(consumer, 'A')).body).toMatchObject({ message: 'm7' })
  })

  test('is told of the loss with the next message when everything it had not read is gone', async () => {
    const consumer = await running.register('A')
    await running.cluster.partition('A', 1).trim(10)
    expect(await running.consume(consumer, 'A')).toMatchObject({ status: 404 })
    await publish(running.cluster, { topic: 'A' }, ['new'])
    expect((await running.consume(consumer, 'A')).body).toMatchObject({
      message: 'new',
      skipped: { 'A.1': 10 },
    })
  })
})

test('messages of a lost response that are deleted before the retry are reported as skipped', async () => {
  const consumer = await running.register('A')
  // The broker executes the request, and the response is lost.
  running.cluster.script = async (call, next) => {
    const response = await next()
    if (call.method === RpcMethod.FETCH) throw new BrokerError('CONNECTION_LOST', 'the answer is lost')
    return response
  }
  running.timeOutFailuresOf(RpcMethod.FETCH)
  const lost = await running.consume(consumer, 'A', { max_messages: 4 })
  expect(lost.status).toBeGreaterThanOrEqual(500)
  await running.cluster.partition('A', 1).trim(3)
  running.cluster.script = (_call, next) => next()
  const { body } = await running.consume(consumer, 'A', { max_messages: 10 })
  expect(texts(body)).toEqual(['m3', 'm4', 'm5', 'm6', 'm7', 'm8', 'm9'])
  expect(body['skipped']).toEqual({ 'A.1': 3 })
})

test('a lost response whose messages are all deleted is reported with the following messages', async () => {
  const consumer = await running.register('A')
  const headers = { 'x-request-id': 'ab'.repeat(16) }
  const request = { consumer_id: consumer, topic_name: 'A', max_messages: 4 }
  const first = await running.request('POST', '/consumer/consume', request, headers)
  expect(texts(first.body)).toEqual(['m0', 'm1', 'm2', 'm3'])
  await running.cluster.partition('A', 1).trim(6)
  const again = await running.request('POST', '/consumer/consume', request, headers)
  expect(texts(again.body)).toEqual(['m6', 'm7', 'm8', 'm9'])
  expect(again.body['skipped']).toEqual({ 'A.1': 6 })
})

test('a new consumer of a topic with retention starts at the oldest message, and skips nothing', async () => {
  running.cluster.metadata.propose({
    kind: 'create-topic',
    at: Date.now(),
    topic: 'kept',
    partitions: 1,
    settings: { retentionMessages: 1 },
  })
  await running.register('kept')
  await publish(running.cluster, { topic: 'kept' }, ['a', 'b', 'c'])
  await running.cluster.partition('kept', 1).trim(2)
  const { body } = await running.consume(await running.register('kept'), 'kept')
  expect(body).toMatchObject({ message: 'c', offset: 2 })
  expect(body).not.toHaveProperty('skipped')
})
