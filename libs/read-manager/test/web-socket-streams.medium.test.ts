import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { eventually } from '@sluice/foundation/testing'
import { WebSocket } from 'ws'
import { publish, type Running, runReadManager } from './running-read-manager.js'

type Text = Readonly<Record<string, unknown>>

/** A client that queues the frames that it receives. */
class Client {
  readonly socket: WebSocket
  readonly #texts: Text[] = []

  constructor(query: string) {
    this.socket = new WebSocket(`ws://127.0.0.1:${running.manager.port}/consumer/stream?topic=A&${query}`)
    this.socket.on('message', (data: Buffer) => this.#texts.push(JSON.parse(data.toString()) as Text))
    this.socket.on('error', () => undefined)
    clients.push(this)
  }

  next(): Promise<Text> {
    return eventually(() => {
      const text = this.#texts.shift()
      if (text === undefined) throw new Error('nothing has come')
      return text
    })
  }

  send(command: unknown): void {
    this.socket.send(typeof command === 'string' ? command : JSON.stringify(command))
  }

  async ask(command: unknown): Promise<Text> {
    this.send(command)
    return this.next()
  }
}

let running: Running
const clients: Client[] = []

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('A', 2)
})

afterEach(async () => {
  for (const { socket } of clients.splice(0)) socket.terminate()
  await running.stop()
})

async function rejectionOf(client: Client): Promise<readonly [number | undefined, Text]> {
  const [, response] = (await once(client.socket, 'unexpected-response')) as [unknown, IncomingMessage]
  const chunks: Buffer[] = []
  for await (const chunk of response) chunks.push(chunk as Buffer)
  return [response.statusCode, JSON.parse(Buffer.concat(chunks).toString()) as Text]
}

test('a client gets messages and settles them on one connection', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  const client = new Client(`consumer_id=${consumer}&max_messages=2`)
  expect(await client.next()).toEqual({
    event: 'ready',
    data: { consumer_id: consumer, topic: 'A', max_messages: 2 },
  })
  await publish(running.cluster, { topic: 'A' }, ['a\n\nb', 'c', 'd'])
  const [a, c] = [await client.next(), await client.next()]
  expect([a, c]).toMatchObject([{ message: 'a\n\nb', partition: 'A.1', offset: 0 }, { message: 'c' }])
  expect(await client.ask({ extend: [a['ack_id'], c['ack_id']], lease_ms: 60_000 })).toMatchObject({
    status: 'success',
  })
  client.send({ ack: [a['ack_id']] })
  const after = [await client.next(), await client.next()]
  expect(after).toContainEqual({ status: 'success', ack: [a['ack_id']] })
  expect(after).toContainEqual(expect.objectContaining({ message: 'd' }))
  client.send({ nack: [c['ack_id']], delay_ms: 0, error: 'no paper' })
  const again = [await client.next(), await client.next()]
  expect(again).toContainEqual(expect.objectContaining({ message: 'c', delivery_count: 2 }))
})

test('an error response names the lost leases, or says why a command is invalid', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
  const client = new Client(`consumer_id=${consumer}`)
  await client.next()
  const [a, b] = [await client.next(), await client.next()]
  await running.request('POST', '/consumer/nack', {
    consumer_id: consumer,
    topic: 'A',
    ack_ids: [a['ack_id']],
  })
  const again = await client.next()
  expect(await client.ask({ ack: [a['ack_id'], b['ack_id']] })).toMatchObject({
    status: 'failure',
    code: 'LEASE_EXPIRED',
    field: 'ack',
    ack: [a['ack_id']],
  })
  for (const [command, response] of [
    ['{"ack":', { code: 'MALFORMED_JSON' }],
    ['[1]', { code: 'INVALID_REQUEST' }],
    [{ acks: [] }, { code: 'INVALID_REQUEST' }],
    [{ ack: [] }, { code: 'INVALID_REQUEST', field: 'ack' }],
    [
      { ack: [again['ack_id']], nack: [] },
      { code: 'INVALID_REQUEST', field: 'nack' },
    ],
    [
      { ack: [again['ack_id']], consumer_id: 5 },
      { code: 'INVALID_REQUEST', field: 'consumer_id' },
    ],
    [
      { nack: [again['ack_id']], delay_ms: -1 },
      { code: 'INVALID_REQUEST', field: 'delay_ms' },
    ],
    [{ ack: { partition: 'A.1', offset: 0 } }, { code: 'INVALID_REQUEST', field: 'offset' }],
    [{ ack: { partition: 'A.1' } }, { code: 'INVALID_REQUEST', field: 'ack' }],
  ] as const)
    expect(await client.ask(command)).toMatchObject({ status: 'failure', ...response })
  // None of them changed anything.
  expect(await client.ask({ ack: [again['ack_id']] })).toMatchObject({ status: 'success' })
})

test('a command can be retried after a transient failure', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  await publish(running.cluster, { topic: 'A' }, ['a'])
  const client = new Client(`consumer_id=${consumer}`)
  await client.next()
  const { ack_id } = await client.next()
  running.cluster.script = ({ method }, next) => {
    if (method === RpcMethod.SETTLE) throw new BrokerError('NO_QUORUM', 'no majority', { outcome: 'no' })
    return next()
  }
  running.timeOutFailuresOf(RpcMethod.SETTLE)
  expect(await client.ask({ ack: [ack_id] })).toMatchObject({
    code: 'NO_QUORUM',
    retriable: true,
    ack: [ack_id],
  })
  running.cluster.script = (_call, next) => next()
  expect(await client.ask({ ack: [ack_id] })).toEqual({ status: 'success', ack: [ack_id] })
})

test('messages are released when a client closes its stream, but not when its connection breaks', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
  const take = (wait_ms: number) => running.consume(consumer, 'A', { max_messages: 9, wait_ms })
  const broken = new Client(`consumer_id=${consumer}&max_messages=1`)
  await broken.next()
  expect(await broken.next()).toMatchObject({ message: 'a' })
  broken.socket.terminate()
  const closed = new Client(`consumer_id=${consumer}&max_messages=1`)
  await closed.next()
  expect(await closed.next()).toMatchObject({ message: 'b' })
  closed.socket.close()
  expect((await take(5000)).body['messages']).toMatchObject([{ message: 'b', delivery_count: 1 }])
  expect((await take(0)).body['messages']).toEqual([])
})

test('a client releases a message without using up an attempt', async () => {
  const consumer = await running.register('A', { ack: 'each', lease_ms: 7000 })
  await publish(running.cluster, { topic: 'A' }, ['a'])
  const client = new Client(`consumer_id=${consumer}`)
  await client.next()
  const release = [(await client.next())['ack_id']]
  client.send({ release })
  const texts = [await client.next(), await client.next()]
  expect(texts).toContainEqual({ status: 'success', release })
  expect(texts).toContainEqual(expect.objectContaining({ message: 'a', delivery_count: 1, lease_ms: 7000 }))
})

test('a consumer with a position acknowledges up to a message', async () => {
  const consumer = await running.register('A', { ack: 'manual' })
  await publish(running.cluster, { topic: 'A' }, ['a', 'b'])
  const client = new Client(`consumer_id=${consumer}`)
  await client.next()
  const { partition, offset } = await client.next()
  await client.next()
  const ack = { partition, offset }
  expect(await client.ask({ ack })).toEqual({ status: 'success', ack })
  const anew = new Client(`consumer_id=${consumer}`)
  await anew.next()
  expect(await anew.next()).toMatchObject({ message: 'b' })
})

test('an invalid request is rejected with the same response as other streams', async () => {
  const auto = await running.register('A')
  expect(await rejectionOf(new Client(`consumer_id=${auto}`))).toMatchObject([400, { field: 'consumer_id' }])
  expect(await rejectionOf(new Client('consumer_id=999'))).toMatchObject([
    404,
    { code: 'CONSUMER_NOT_FOUND' },
  ])
  expect(await rejectionOf(new Client(`consumer_id=${auto}&x=1`))).toMatchObject([400, { field: 'x' }])
})

test('a frame that is too large ends the connection, and so does the end of the consumer or the read manager', async () => {
  const consumers = await Promise.all([1, 2, 3].map(() => running.register('A', { ack: 'each' })))
  const [large, gone, stopped] = consumers.map((consumer) => new Client(`consumer_id=${consumer}`))
  for (const client of [large!, gone!, stopped!]) await client.next()
  const codeOf = async ({ socket }: Client): Promise<unknown> => (await once(socket, 'close'))[0]
  large!.send('x'.repeat(300_000))
  expect(await codeOf(large!)).toBe(1009)
  const ended = codeOf(gone!)
  await running.request('POST', '/consumer/deregister', { consumer_id: consumers[1], topic: 'A' })
  expect(await gone!.next()).toMatchObject({ event: 'failure', data: { code: 'CONSUMER_NOT_FOUND' } })
  expect(await ended).toBe(1008)
  const left = codeOf(stopped!)
  await running.manager.stop()
  expect(await left).toBe(1001)
})

test('a deeply nested command is rejected, and the stream continues', async () => {
  const client = new Client(`consumer_id=${await running.register('A', { ack: 'each' })}`)
  await client.next()
  const nested = '['.repeat(100_000) + ']'.repeat(100_000)
  expect(await client.ask(`{"ack":${nested}}`)).toMatchObject({ code: 'INVALID_REQUEST', outcome: 'no' })
  await publish(running.cluster, { topic: 'A' }, ['a'])
  expect(await client.next()).toMatchObject({ message: 'a' })
})

test('an ack does not overtake the nack that was sent before it', async () => {
  const consumer = await running.register('A', { ack: 'each' })
  await publish(running.cluster, { topic: 'A' }, ['a'])
  const client = new Client(`consumer_id=${consumer}`)
  await client.next()
  const ids = [(await client.next())['ack_id']]
  client.send({ nack: ids, dead_letter: true })
  client.send({ ack: ids })
  expect([await client.next(), await client.next()]).toMatchObject([
    { status: 'success', nack: ids },
    { ack: ids },
  ])
  await eventually(async () =>
    expect((await running.request('GET', '/topics/A.dead/messages')).body).toMatchObject({
      messages: [{ message: 'a' }],
    }),
  )
})
