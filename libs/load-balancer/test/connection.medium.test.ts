import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { BINARY_BODY_TYPE } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { headOf } from '../src/managers/upgrade.js'
import { cancelFrame, frameOf, HANDSHAKE, Operation, rejectionOf, requestFrame } from './raw-connection.js'
import { RECEIPT, RelayWorld } from './relay-world.js'

const { PRODUCE, CONSUME, ACK } = Operation
const HOLD = { hold: true }
const MESSAGE_BYTES_MAX = 300_000

let world: RelayWorld

function handshakeText(path: string, headers: Record<string, string> = {}): string {
  return headOf(
    `GET ${path} HTTP/1.1`,
    Object.entries({ host: 'localhost', ...HANDSHAKE, ...headers }).flat(),
  )
}

function rawSocket({ allowHalfOpen = false } = {}): Socket {
  return connect({ host: '127.0.0.1', port: world.port, allowHalfOpen })
    .on('error', () => undefined)
    .resume()
}

describe('a running load balancer', () => {
  beforeAll(async () => {
    world = await RelayWorld.start({
      SLUICE_BODY_BYTES_MAX: String(MESSAGE_BYTES_MAX),
      LOAD_BALANCER_BODIES_BYTES_MAX: String(1024 * 1024),
      LOAD_BALANCER_POLLS_MAX: '5000',
    })
  })
  beforeEach(() => {
    world.requests.length = 0
    world.requeued.length = 0
  })
  afterEach(async () => {
    for (const { release } of world.requests) release()
    await world.untilGauge('sluice_open_calls', 0)
  })
  afterAll(() => world.stop())

  test('offers the connection only in responses to requests with an idempotency key', async () => {
    const offerFor = async (headers: Record<string, string>): Promise<string | null> => {
      const response = await fetch(`${world.url}/producer/produce`, { method: 'POST', body: '{}', headers })
      await response.text()
      return response.headers.get('sluice-connection')
    }
    expect([await offerFor({ 'idempotency-key': 'a' }), await offerFor({})]).toEqual(['sluice.v1', null])
  })

  test.each([
    ['another subprotocol', { 'sec-websocket-protocol': 'sluice.v2' }, '400 INVALID_REQUEST'],
    ['a malformed list of subprotocols', { 'sec-websocket-protocol': 'sluice.v1, @' }, '400 INVALID_REQUEST'],
    ['a malformed key', { 'sec-websocket-key': 'short' }, '400 INVALID_REQUEST'],
    ['a foreign origin', { origin: 'http://localhost:1' }, '403 ORIGIN_NOT_ALLOWED'],
    [
      'a browser that hides its origin',
      { 'user-agent': 'Mozilla/5.0 (X11) Gecko/1' },
      '403 ORIGIN_NOT_ALLOWED',
    ],
    ['a foreign host name', { host: 'rebound.invalid' }, '403 HOST_NOT_ALLOWED'],
    ['a newer subprotocol beside its own', { 'sec-websocket-protocol': 'sluice.v2, sluice.v1' }, 'accepted'],
  ])('responds to a handshake with %s', async (_name, headers, expected) => {
    expect(await rejectionOf(world.url, headers)).toBe(expected)
  })

  test.each(['/connection', '/consumer/stream'])(
    'closes a connection whose upgrade of %s is pipelined behind another request',
    async (path) => {
      const socket = rawSocket()
      socket.write(`GET /topics HTTP/1.1\r\nhost: localhost\r\n\r\n${handshakeText(path)}`)
      await new Promise((resolve) => socket.once('close', resolve))
      expect(await rejectionOf(world.url, {})).toBe('accepted')
    },
  )

  test('forwards the path, key, retry flag and body of a request unchanged', async () => {
    const connection = await world.connect()
    const key = '0123456789abcdef'.repeat(2)
    await connection.request(PRODUCE, { messages: [2] }, { key, values: Buffer.of(0, 255) })
    await connection.request(CONSUME, {}, { key, flags: 1 })
    const common = { requestId: key, isClientSupplied: true, contentType: BINARY_BODY_TYPE }
    expect(world.requests).toMatchObject([
      { ...common, path: '/producer/produce', isRetry: false },
      { ...common, path: '/consumer/consume', isRetry: true },
    ])
    expect(Buffer.from(world.requests[0]!.body).toString('latin1')).toBe('{"messages":[2]}\0\0\xff')
  })

  test('responds to the requests of one message in the order in which they finish', async () => {
    const connection = await world.connect()
    connection.send(requestFrame(1, CONSUME, HOLD), requestFrame(2, ACK))
    expect(await connection.responseTo(2)).toMatchObject({ status: 200, json: { path: '/consumer/ack' } })
    expect(connection.frames.has(1)).toBe(false)
    world.requests[0]!.release()
    expect(await connection.responseTo(1)).toMatchObject({ status: 200, json: { path: '/consumer/consume' } })
  })

  const valid = requestFrame(1, PRODUCE)
  test.each<[string, Buffer | string, number]>([
    ['a text message', '{}', 1002],
    ['a truncated frame', Buffer.concat([valid, valid.subarray(0, -1)]), 1002],
    ['a frame of size 0', Buffer.alloc(9), 1002],
    ['an unknown type', frameOf(9, 1, Buffer.alloc(18)), 1002],
    ['an unknown operation', requestFrame(1, 7), 1002],
    ['unknown flags', requestFrame(1, PRODUCE, {}, { flags: 2 }), 1002],
    ['1025 frames in a message', Buffer.concat(Array.from({ length: 1025 }, () => cancelFrame(1))), 1002],
    ['an oversized message', requestFrame(1, PRODUCE, ' '.repeat(MESSAGE_BYTES_MAX)), 1009],
  ])('closes the connection on %s, and executes none of it', async (_name, message, code) => {
    const connection = await world.connect()
    connection.webSocket.send(message)
    expect(await connection.closed).toBe(code)
    await (await world.connect()).request(PRODUCE, {})
    expect(world.requests).toHaveLength(1)
  })

  test('closes the connection on an id that is in flight, and accepts an id that has ended', async () => {
    const connection = await world.connect()
    connection.send(requestFrame(1, PRODUCE))
    await connection.responseTo(1)
    connection.send(requestFrame(1, PRODUCE, HOLD))
    const [, held] = await world.received(2)
    connection.send(requestFrame(1, PRODUCE))
    expect(await connection.closed).toBe(1002)
    await eventually(() => expect(held!.caller.gone).toBe(true))
    expect(world.requests).toHaveLength(2)
  })

  test('rejects the 1025th request in flight, until one has ended', async () => {
    const connection = await world.connect()
    connection.send(...Array.from({ length: 1024 }, (_, id) => requestFrame(id, ACK, HOLD)))
    expect(await connection.request(ACK, {})).toMatchObject({
      json: { code: 'OVERLOADED', retriable: true, outcome: 'no' },
    })
    connection.send(cancelFrame(0))
    expect(await connection.request(ACK, {})).toMatchObject({ status: 200 })
  })

  test('limits long polls separately, so that they block no publish or ack', async () => {
    const connection = await world.connect()
    const poll = { ...HOLD, wait_ms: 30_000 }
    for (let from = 0; from < 5000; from += 1000)
      connection.send(...Array.from({ length: 1000 }, (_, i) => requestFrame(from + i, CONSUME, poll)))
    await world.received(5000)
    for (const operation of [PRODUCE, ACK, CONSUME])
      expect(await connection.request(operation, {})).toMatchObject({ status: 200 })
    expect(await connection.request(CONSUME, { wait_ms: 1 })).toMatchObject({
      json: { code: 'OVERLOADED', message: expect.stringContaining('5000 long polls') },
    })
    connection.send(cancelFrame(0))
    expect(await connection.request(CONSUME, { wait_ms: 1 })).toMatchObject({ status: 200 })
  })

  test('counts large bodies against the memory budget until their requests end', async () => {
    const connection = await world.connect()
    // Three fit only if a message that has just arrived is not counted twice.
    const large = { ...HOLD, padding: 'x'.repeat(299_000) }
    for (const id of [1, 2, 3]) connection.send(requestFrame(id, PRODUCE, large))
    await world.received(3)
    connection.send(requestFrame(4, PRODUCE, large))
    // The budget runs out either while the message arrives, or when it is complete.
    await eventually(() => expect(connection.frames.has(4) || connection.webSocket.readyState > 1).toBe(true))
    connection.webSocket.terminate()
    await world.untilGauge('sluice_open_calls', 0)
    const next = await world.connect()
    for (const id of [1, 2, 3]) next.send(requestFrame(id, PRODUCE, large))
    await world.received(6)
  })

  test.each(['cancels', 'disconnects'])('requeues the messages of a request whose client %s', async (how) => {
    const connection = await world.connect()
    connection.send(requestFrame(1, CONSUME, HOLD))
    const [request] = await world.received(1)
    if (how === 'cancels') connection.send(cancelFrame(1))
    else connection.webSocket.terminate()
    await eventually(() => expect(request!.caller.gone).toBe(true))
    request!.release()
    await eventually(() => expect(world.requeued).toEqual([RECEIPT]))
    expect(connection.frames.size).toBe(0)
  })

  test('requeues the messages of a response that crossed its cancellation once, and no others', async () => {
    const connection = await world.connect()
    connection.send(requestFrame(1, CONSUME), requestFrame(2, CONSUME))
    await Promise.all([connection.responseTo(1), connection.responseTo(2)])
    connection.send(cancelFrame(1), cancelFrame(1), cancelFrame(3))
    await eventually(() => expect(world.requeued).toEqual([RECEIPT]))
    connection.webSocket.close()
    await connection.closed
    await (await world.connect()).request(ACK, {})
    expect(world.requeued).toEqual([RECEIPT])
  })

  test('fetches no messages for a client that disconnected before its request was read', async () => {
    const [gone, other] = [await world.connect(), await world.connect()]
    gone.send(requestFrame(1, CONSUME))
    gone.webSocket.terminate()
    await gone.closed
    await other.request(ACK, {})
    expect(world.requests.map(({ path }) => path)).toEqual(['/consumer/ack'])
  })
})

describe('a stopping load balancer', () => {
  afterEach(() => world.stop())

  test('finishes the requests in flight, asks for HTTP for new ones, and then closes the connection', async () => {
    world = await RelayWorld.start()
    const connection = await world.connect()
    connection.send(requestFrame(1, PRODUCE, HOLD))
    const [held] = await world.received(1)
    const stopped = world.stopBalancer()
    expect(await connection.request(PRODUCE, {})).toEqual({ useHttp: 'not executed' })
    expect(await rejectionOf(world.url, {})).toBe('503 SHUTTING_DOWN')
    held!.release()
    expect(await connection.closed).toBe(1001)
    expect(connection.frames.get(1)).toMatchObject({ status: 200 })
    await stopped
  })

  test('reports an unknown outcome for a request that outlasts the drain time', async () => {
    world = await RelayWorld.start({ LOAD_BALANCER_DRAIN_MS: '0' })
    const connection = await world.connect()
    connection.send(requestFrame(1, PRODUCE, HOLD))
    await world.received(1)
    await world.stopBalancer()
    expect(await connection.responseTo(1)).toMatchObject({
      json: { code: 'SHUTTING_DOWN', outcome: 'unknown' },
    })
  })

  test.each([
    ['accepted', {}, '101'],
    ['rejected', { 'sec-websocket-protocol': 'other' }, '400'],
  ])('does not wait for a client that was %s and never closes its socket', async (_name, headers, status) => {
    world = await RelayWorld.start()
    const socket = rawSocket({ allowHalfOpen: true })
    socket.write(handshakeText('/connection', headers))
    expect(String(await once(socket, 'data'))).toContain(`HTTP/1.1 ${status}`)
    await world.stopBalancer()
    socket.destroy()
  })
})
