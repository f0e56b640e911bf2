import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { type ClientFrame, decodeClientFrames, encodeServerFrames, type ServerFrame } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { type WebSocket, WebSocketServer } from 'ws'
import { Connection } from '../src/requests/connection/connection.js'
import { Endpoint } from '../src/requests/endpoint.js'
import { type Attempt, jsonBody, type Reply } from '../src/requests/request.js'
import { stopClock } from './stopped-clock.js'

const CONNECT = { timeout: 60_000 }

/** How the stub load balancer behaves, and what it has received. */
let stub: {
  offer: string
  bytesMax: string | undefined
  exemptsPolls?: boolean
  httpBody: object
  /** Handles a frame instead of responding with success. */
  onFrame: ((frame: ClientFrame, webSocket: WebSocket) => void) | undefined
  readonly sockets: WebSocket[]
}
let server: Server
let endpoint: Endpoint
let address: { base: string; authorization: undefined }
let clock: ReturnType<typeof stopClock>

beforeEach(async () => {
  clock = stopClock()
  const httpBody = { status: 'success', over: 'http' }
  stub = { offer: 'sluice.v1', bytesMax: '100000', httpBody, onFrame: undefined, sockets: [] }
  server = createServer((_request, response) =>
    response.setHeader('sluice-connection', stub.offer).end(JSON.stringify(stub.httpBody)),
  )
  new WebSocketServer({ server, autoPong: false })
    .on('headers', (lines) => {
      if (stub.bytesMax !== undefined) lines.push(`sluice-message-bytes-max: ${stub.bytesMax}`)
      if (stub.exemptsPolls === true) lines.push('sluice-uncounted-polls: 1')
    })
    .on('connection', (webSocket) => {
      stub.sockets.push(webSocket)
      webSocket.on('message', (message: Buffer) => {
        for (const frame of decodeClientFrames(message, 1024)) (stub.onFrame ?? succeed)(frame, webSocket)
      })
    })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  address = { base: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, authorization: undefined }
  endpoint = new Endpoint(address, { connect: CONNECT, mayConnect: true })
})

afterEach(() => {
  jest.restoreAllMocks()
  endpoint.close()
  for (const webSocket of stub.sockets) webSocket.terminate()
  server.close().closeAllConnections()
})

function reply(webSocket: WebSocket, frame: ServerFrame): void {
  webSocket.send(Buffer.concat(encodeServerFrames([frame])))
}

function succeed({ id }: ClientFrame, webSocket: WebSocket): void {
  const body = Buffer.from('{"status":"success","over":"connection"}')
  reply(webSocket, { kind: 'response', id, status: 200, retryAfterSeconds: 0, body })
}

function send(more: Partial<Attempt> = {}): Promise<Reply> {
  const request = { method: 'POST', path: 'consumer/ack', body: jsonBody({}), isRetry: false } as const
  return endpoint.send({
    ...request,
    idempotencyKey: 'a'.repeat(32),
    timeoutMs: 60_000,
    signal: undefined,
    ...more,
  })
}

const transport = async (more?: Partial<Attempt>): Promise<unknown> => (await send(more))['over']
const untilConnected = (): Promise<void> =>
  eventually(async () => expect(await transport()).toBe('connection'))

/** Expects that several requests use HTTP, and returns the number of handshakes so far. */
async function handshakesAfterHttpRequests(): Promise<number> {
  for (let count = 0; count < 5; count++) expect(await transport()).toBe('http')
  return stub.sockets.length
}

test.each(['', 'sluice.v2'])('the offer "%s" opens no connection', async (offer) => {
  stub.offer = offer
  expect(await handshakesAfterHttpRequests()).toBe(0)
})

test('other operations, and requests without an idempotency key, use HTTP', async () => {
  await untilConnected()
  expect(await transport({ path: 'producer/register' })).toBe('http')
  expect(await transport({ idempotencyKey: undefined })).toBe('http')
})

test.each([undefined, 'many'])('a handshake with the size limit %s fails', async (bytesMax) => {
  stub.bytesMax = bytesMax
  const wasOpen = await new Promise((resolve) => new Connection(address, CONNECT, resolve))
  expect(wasOpen).toBe(false)
})

test.each<[string, (webSocket: WebSocket) => void]>([
  ['is lost', (webSocket) => webSocket.terminate()],
  ['carries a malformed frame', (webSocket) => webSocket.send('nonsense')],
])(
  'the outcome is unknown if the connection %s, and it is opened again after a second',
  async (_name, fail) => {
    await untilConnected()
    stub.onFrame = (_frame, webSocket) => fail(webSocket)
    await expect(send()).rejects.toMatchObject({ code: 'UNREACHABLE', retriable: true, outcome: 'unknown' })
    stub.onFrame = undefined
    expect(await handshakesAfterHttpRequests()).toBe(1)
    await eventually(async () => {
      clock.advance(1000)
      expect(await transport()).toBe('connection')
    })
  },
)

test('a request without a response closes the connection at its timeout', async () => {
  await untilConnected()
  stub.onFrame = () => undefined
  const closed = once(stub.sockets[0]!, 'close')
  await expect(send({ timeoutMs: 1 })).rejects.toMatchObject({ code: 'UNREACHABLE', outcome: 'unknown' })
  await closed
})

test.each([
  { isInDoubt: false, outcome: 'no' },
  { isInDoubt: true, outcome: 'unknown' },
])(
  'a request that is resent over HTTP and rejected has the outcome $outcome',
  async ({ isInDoubt, outcome }) => {
    await untilConnected()
    stub.onFrame = ({ id }, webSocket) => reply(webSocket, { kind: 'use-http', id, isInDoubt })
    stub.httpBody = { status: 'failure', code: 'OVERLOADED', outcome: 'no' }
    await expect(send()).rejects.toMatchObject({ code: 'OVERLOADED', outcome })
  },
)

test('an aborted request is cancelled, and its late response is ignored', async () => {
  await untilConnected()
  const aborting = new AbortController()
  const frames: ClientFrame[] = []
  stub.onFrame = (frame, webSocket) => {
    frames.push(frame)
    if (frame.kind === 'request') aborting.abort(new Error('stopped'))
    else succeed(frame, webSocket)
  }
  await expect(send({ signal: aborting.signal })).rejects.toThrow('stopped')
  await eventually(() => expect(frames[1]).toEqual({ kind: 'cancel', id: frames[0]!.id }))
  stub.onFrame = undefined
  expect(await transport()).toBe('connection')
})

test('the requests beyond 1024 in flight use HTTP, and no message exceeds the size limit', async () => {
  stub.bytesMax = '10000'
  await untilConnected()
  const sizes: number[] = []
  stub.sockets[0]!.on('message', ({ length }: Buffer) => sizes.push(length))
  const body = jsonBody({ padding: 'x'.repeat(200) })
  const transports = await Promise.all(Array.from({ length: 1025 }, () => transport({ body })))
  expect(transports.indexOf('http')).toBe(1024)
  expect(sizes.length).toBeLessThan(30)
  expect(Math.max(...sizes)).toBeLessThanOrEqual(10_000)
})

test.each([
  [true, 0],
  [false, 77],
])(
  'with a load balancer that exempts long polls: %s, %i requests beside 1,100 of them use HTTP',
  async (exempts, count) => {
    stub.exemptsPolls = exempts
    await untilConnected()
    const polls = Array.from({ length: 1100 }, () => transport({ path: 'consumer/consume' }))
    const transports = await Promise.all([...polls, transport()])
    expect(transports.filter((one) => one === 'http')).toHaveLength(count)
  },
)

test('part of a large response shows that the connection is alive', async () => {
  const connection = new Connection(address, CONNECT, () => undefined)
  await eventually(() => expect(connection.isReady).toBe(true))
  const { wasHeard } = connection.probe()!
  await once(stub.sockets[0]!, 'ping')
  expect(wasHeard()).toBe(false)
  stub.sockets[0]!.send(Buffer.alloc(10), { fin: false })
  await eventually(() => expect(wasHeard()).toBe(true))
})

test('a request times out by its own deadline, between a shorter and a longer one', async () => {
  await untilConnected()
  stub.onFrame = () => undefined
  const aborting = new AbortController()
  const requests = [send(), send({ timeoutMs: 1, signal: aborting.signal }), send({ timeoutMs: 20 })]
  aborting.abort()
  await Promise.allSettled(requests)
  await expect(requests[2]).rejects.toThrow('no response within 20 ms')
})
