import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { RpcMethod } from '@sluice/contracts'
import { eventually, EventStream } from '@sluice/foundation/testing'
import { publish, type Running, runReadManager } from './running-read-manager.js'

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
}

let running: Running
const open: EventStream[] = []

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A', 2)
})

afterEach(async () => {
  for (const stream of open.splice(0)) stream.close()
  await running.stop()
})

async function follow(consumer: number, more = ''): Promise<EventStream> {
  const { port } = running.manager
  const stream = await EventStream.open(
    `http://127.0.0.1:${port}/consumer/stream?consumer_id=${consumer}&topic=A${more}`,
  )
  open.push(stream)
  expect(await stream.next()).toMatchObject({ event: 'ready' })
  return stream
}

const next = async (stream: EventStream, count: number): Promise<Delivered[]> =>
  (await stream.messages(count)) as unknown as Delivered[]

async function settle(
  how: 'ack' | 'nack' | 'extend',
  consumer: number,
  messages: readonly Delivered[],
  more = {},
): Promise<void> {
  const ack_ids = messages.map(({ ack_id }) => ack_id)
  const request = { consumer_id: consumer, topic: 'A', ack_ids, ...more }
  expect((await running.request('POST', `/consumer/${how}`, request)).status).toBe(200)
}

const textsOf = (messages: readonly Delivered[]): readonly string[] => messages.map(({ message }) => message)

test('a client has no more unsettled messages than it asked for, and nacked ones are redelivered', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b', 'c', 'd'])
  const stream = await follow(consumer, '&max_messages=2')
  const [a, b] = await next(stream, 2)
  expect([a, b]).toMatchObject([{ message: 'a', delivery_count: 1 }, { message: 'b' }])
  // Another worker receives those that the stream has no room for.
  const other = (await running.consume(consumer, 'A', { max_messages: 1 })).body['messages'] as Delivered[]
  expect(textsOf(other)).toEqual(['c'])
  await settle('ack', consumer, [a!])
  expect(textsOf(await next(stream, 1))).toEqual(['d'])
  await settle('nack', consumer, [b!], { error: 'no paper' })
  expect(await next(stream, 1)).toMatchObject([{ message: 'b', delivery_count: 2 }])
})

test('two streams share the messages, whichever partition they come to', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  const streams = [await follow(consumer), await follow(consumer)]
  const texts = Array.from({ length: 100 }, (_, i) => `m-${i}`)
  const seen: string[] = []
  const reading = streams.map(async (stream) => {
    for (let event = await stream.next(); event !== undefined; event = await stream.next()) {
      const message = JSON.parse(event.data) as Delivered
      seen.push(message.message)
      await settle('ack', consumer, [message])
    }
  })
  for (const [i, text] of texts.entries())
    await publish(running.cluster, { topic: 'A', partition: (i % 2) + 1 }, [text])
  await eventually(() => expect(seen.length).toBeGreaterThanOrEqual(100))
  await running.manager.stop()
  await Promise.all(reading)
  expect(seen.toSorted()).toEqual(texts.toSorted())
})

test('a client whose lease expires gets no further messages until it reconnects', async () => {
  const consumer = await running.register('A', { ack: 'each', lease_ms: 300_000 })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
  const stream = await follow(consumer, '&max_messages=2')
  await next(stream, 2)
  running.cluster.partition('A', 1).aheadMs += 301_000
  // A new message makes the broker look at its clock.
  await publish(running.cluster, { topic: 'A' }, ['c'])
  expect(await stream.next()).toMatchObject({ event: 'expired' })
  expect(await stream.next()).toBeUndefined()
  expect(await next(await follow(consumer), 3)).toMatchObject([
    { message: 'a', delivery_count: 2 },
    { message: 'b', delivery_count: 2 },
    { message: 'c', delivery_count: 1 },
  ])
})

test('after a disconnect, unsent messages are requeued at once, and sent ones stay leased', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  const stream = await follow(consumer)
  await publish(running.cluster, { topic: 'A' }, ['a'])
  await next(stream, 1)
  const isTaken = new Promise<void>((resolve) => {
    running.cluster.script = async ({ method }, respond) => {
      const given = await respond()
      if (method !== RpcMethod.LEASE) return given
      // The client disconnects while the partition leases it a message.
      stream.close()
      resolve()
      await eventually(async () => expect(await running.connectionCount()).toBe(0))
      return given
    }
  })
  await publish(running.cluster, { topic: 'A' }, ['b'])
  await isTaken
  running.cluster.script = (_call, respond) => respond()
  const { body } = await running.consume(consumer, 'A', { max_messages: 9, wait_ms: 5000 })
  expect(body['messages']).toMatchObject([{ message: 'b', delivery_count: 1 }])
})

test('a message on its last delivery is the only one that its client has', async () => {
  const consumer = await running.register('A', { ack: 'each', deliveries_max: 2 })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
  const stream = await follow(consumer)
  const [a, b] = await next(stream, 2)
  await settle('nack', consumer, [a!])
  await settle('ack', consumer, [b!])
  const [again] = await next(stream, 1)
  expect(again).toMatchObject({ message: 'a', delivery_count: 2 })
  await publish(running.cluster, { topic: 'A' }, ['c'])
  const { body } = await running.consume(consumer, 'A', { max_messages: 9, wait_ms: 5000 })
  expect(body['messages']).toMatchObject([{ message: 'c' }])
  await settle('ack', consumer, [again!])
  await publish(running.cluster, { topic: 'A' }, ['d'])
  expect(textsOf(await next(stream, 1))).toEqual(['d'])
})

test('members of a group have partitions of their own, each in order', async () => {
  const consumer = await running.register('A', { ack: 'each', order: 'partition', group: 'g' })
  const streams = [await follow(consumer, '&member=one'), await follow(consumer, '&member=two')]
  await eventually(async () => {
    const { topics } = (await running.request('GET', '/groups/g')).body as { topics: { members: object[] }[] }
    expect(topics[0]!.members).toMatchObject([
      { partitions: [expect.any(String)] },
      { partitions: [expect.any(String)] },
    ])
  })
  await publish(running.cluster, { topic: 'A', partition: 1 }, ['1a', '1b'])
  await publish(running.cluster, { topic: 'A', partition: 2 }, ['2a', '2b'])
  const read = async (stream: EventStream): Promise<readonly string[]> => {
    const texts: string[] = []
    while (texts.length < 2) {
      const messages = await next(stream, 1)
      texts.push(...textsOf(messages))
      await settle('ack', consumer, messages)
    }
    return texts
  }
  expect((await Promise.all(streams.map(read))).toSorted()).toEqual([
    ['1a', '1b'],
    ['2a', '2b'],
  ])
})

test('fields that do not apply to the consumer are rejected by name', async () => {
  const each = await running.register('A', { ack: 'each' })
  const manual = await running.register('A', { ack: 'manual' })
  const stream = (query: string, headers = {}) =>
    running.request('GET', `/consumer/stream?topic=A&${query}`, undefined, headers)
  for (const [query, field] of [
    [`consumer_id=${manual}&max_messages=5`, 'max_messages'],
    [`consumer_id=${manual}&member=one`, 'member'],
    [`consumer_id=${each}&member=one`, 'member'],
    [`consumer_id=${each}&max_messages=0`, 'max_messages'],
    [`consumer_id=${each}&max_messages=1001`, 'max_messages'],
    [`consumer_id=${each}&wait_ms=5`, 'wait_ms'],
  ])
    expect(await stream(query!)).toMatchObject({ status: 400, body: { code: 'INVALID_REQUEST', field } })
  expect(await stream(`consumer_id=${each}`, { 'last-event-id': '1.5' })).toMatchObject({
    status: 400,
    body: { field: 'Last-Event-ID' },
  })
})
