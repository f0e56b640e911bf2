import { describe, expect, test } from '@jest/globals'
import { cluster, useCluster } from '../fixture.js'

useCluster({ brokers: 3, env: { SLUICE_PARTITION_MESSAGES_MAX: '300' } })

test('8 clients of one consumer share 2000 messages, with no duplicate and no early empty response', async () => {
  const { api } = cluster
  const producer = await api.registerProducer('shared')
  for (let sent = 0; sent < 2000; sent += 20)
    await api.must('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'shared',
      messages: Array.from({ length: 20 }, (_, i) => `m${sent + i}`),
    })
  const consumer = await api.registerConsumer('shared')
  const delivered: string[] = []
  const toldEmptyAt: number[] = []
  const read = async (): Promise<void> => {
    for (;;) {
      const response = await api.get('/consumer/consume', { consumer_id: consumer, topic_name: 'shared' })
      if (response.status === 404) {
        toldEmptyAt.push(delivered.length)
        return
      }
      expect(response.status).toBe(200)
      delivered.push(response.body['message'] as string)
    }
  }
  await Promise.all(Array.from({ length: 8 }, read))
  expect(delivered).toHaveLength(2000)
  expect(new Set(delivered).size).toBe(2000)
  // An empty response may overtake the last messages of the seven other workers, but no more.
  for (const count of toldEmptyAt) expect(count).toBeGreaterThanOrEqual(2000 - 7)
})

describe('the consumer API', () => {
  test('supports batches, size, lag and long polls, and reports the end', async () => {
    const { api } = cluster
    const producer = await api.registerProducer('calls')
    const consumer = await api.registerConsumer('calls')
    const of = { consumer_id: consumer, topic_name: 'calls' }
    expect((await api.get('/consumer/consume', of)).body).toMatchObject({
      code: 'NO_MESSAGES',
      status: 'failure',
    })
    const waiting = api.get('/consumer/consume', { ...of, wait_ms: 10_000 })
    await api.must('POST', '/producer/produce', { producer_id: producer, topic: 'calls', message: 'first' })
    expect((await waiting).body).toMatchObject({ status: 'success', message: 'first', offset: 0 })
    await api.must('POST', '/producer/produce', {
      producer_id: producer,
      topic: 'calls',
      messages: ['second', { message: 'third', key: 'k', headers: { trace: '1' } }],
    })
    expect((await api.get('/size', of)).body).toMatchObject({ size: 2 })
    const batch = await api.must('POST', '/consumer/consume', { ...of, max_messages: 10 })
    const messages = batch['messages'] as { message: string }[]
    expect(messages.map((m) => m.message).sort()).toEqual(['second', 'third'])
    expect((await api.get('/size', of)).body).toMatchObject({ size: 0 })
    const empty = await api.must('POST', '/consumer/consume', { ...of, max_messages: 10 })
    expect(empty['messages']).toEqual([])
  })

  test('accepts query parameters instead of a GET body', async () => {
    const { api } = cluster
    const producer = await api.registerProducer('query')
    const consumer = await api.registerConsumer('query')
    await api.must('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'query',
      message: 'über',
    })
    const response = await api.get(`/consumer/consume?consumer_id=${consumer}&topic_name=query`)
    expect(response.body).toMatchObject({ message: 'über', partition: 'query.1', offset: 0 })
  })

  test('redelivers a message until it is manually acknowledged', async () => {
    const { api } = cluster
    const producer = await api.registerProducer('manual')
    const registered = await api.must('POST', '/consumer/register', { topic_name: 'manual', ack: 'manual' })
    const of = { consumer_id: registered['consumer_id'], topic_name: 'manual' }
    for (const message of ['a', 'b'])
      await api.must('POST', '/producer/produce', { producer_id: producer, topic_name: 'manual', message })
    const first = await api.must('GET', '/consumer/consume', of)
    expect(await api.must('GET', '/consumer/consume', of)).toMatchObject({ message: first['message'] })
    await api.must('POST', '/consumer/ack', { ...of, partition: first['partition'], offset: first['offset'] })
    expect(await api.must('GET', '/consumer/consume', of)).toMatchObject({ message: 'b' })
  })

  test('lets a consumer start at the end, and seek back', async () => {
    const { api } = cluster
    const producer = await api.registerProducer('starts')
    const produce = (message: string): Promise<unknown> =>
      api.must('POST', '/producer/produce', { producer_id: producer, topic_name: 'starts', message })
    await produce('old')
    const registered = await api.must('POST', '/consumer/register', { topic_name: 'starts', start: 'latest' })
    const of = { consumer_id: registered['consumer_id'], topic_name: 'starts' }
    await produce('new')
    expect(await api.must('GET', '/consumer/consume', of)).toMatchObject({ message: 'new' })
    await api.must('POST', '/consumer/seek', { ...of, partition: 'starts.1', offset: 0 })
    expect(await api.must('GET', '/consumer/consume', of)).toMatchObject({ message: 'old' })
  })
})
