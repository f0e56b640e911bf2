import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { ServerFrame } from '@sluice/contracts'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import { UnsentResponses } from '@sluice/service'
import { WebSocket, WebSocketServer } from 'ws'
import { ClientSocket } from '../src/connection/client-socket.js'
import { BodyBudget } from '../src/forwarding/body-budget.js'

const MIB = 1024 * 1024
const PART = Buffer.alloc(200_000)

let server: WebSocketServer
let client: WebSocket
/** The load balancer's end of the connection. */
let accepted: WebSocket
let socket: ClientSocket
let budget: BodyBudget
let clock: ManualClock
let unsent: number[]
let responses: UnsentResponses

beforeEach(async () => {
  server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  budget = new BodyBudget(MIB)
  clock = new ManualClock()
  // An earlier test's connection may still report to its own list.
  const reported: number[] = (unsent = [])
  responses = new UnsentResponses()
  server.once('connection', (webSocket, request: IncomingMessage) => {
    accepted = webSocket
    socket = new ClientSocket(webSocket, request.socket, {
      budget,
      unsent: responses,
      clock,
      onUnsent: (id) => void reported.push(id),
      onRoom: () => undefined,
    })
  })
  client = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  await once(client, 'open')
})

afterEach(() => {
  client.terminate()
  accepted.terminate()
  server.close()
})

const isBudgetFree = (): boolean => budget.usedBytes === 0

function response(id: number, sizeBytes = 0): ServerFrame {
  return { kind: 'response', id, status: 200, retryAfterSeconds: 0, body: Buffer.alloc(sizeBytes) }
}

async function pingFourTimes(): Promise<void> {
  for (let count = 0; count < 4; count++) {
    socket.ping()
    await once(accepted, 'pong')
  }
}

test('the responses of one turn of the event loop share one message', async () => {
  socket.send(response(1))
  socket.send(response(2))
  expect((await once(client, 'message'))[0]).toHaveLength(30)
})

test.each([15, 125, 126, 127, 65_535, 65_536, 70_000, 2 ** 24 + 0x01_0203])(
  'a client reads a message of %i bytes',
  async (size) => {
    socket.send(response(1, size - 15))
    const [message, isBinary] = (await once(client, 'message')) as [Buffer, boolean]
    expect([message.length, message.readUInt32LE(0), isBinary]).toEqual([size, size, true])
  },
)

test('responses that are still queued when the connection closes are reported as unsent', async () => {
  socket.send(response(1))
  await once(client, 'message')
  socket.send(response(2))
  accepted.terminate()
  await eventually(() => expect(unsent).toEqual([2]))
})

test.each(['completes', 'disconnects'])('an incomplete message counts until the client %s', async (how) => {
  client.send(PART, { fin: false })
  await eventually(() => expect(isBudgetFree()).toBe(false))
  if (how === 'completes') client.send(PART)
  else client.terminate()
  await eventually(() => expect(isBudgetFree()).toBe(true))
})

test('the headers of fragments do not count once their message is complete', async () => {
  for (let count = 0; count < 12_000; count++) client.send(Buffer.of(1), { fin: count % 1000 === 999 })
  client.ping()
  await once(accepted, 'ping')
  expect(isBudgetFree()).toBe(true)
})

test('a message that exceeds the memory budget closes the connection with 1013', async () => {
  client.send(Buffer.alloc(2 * MIB))
  expect((await once(client, 'close'))[0]).toBe(1013)
  await eventually(() => expect(isBudgetFree()).toBe(true))
})

test('a client stays connected while it responds to pings, and is disconnected after ignoring four', async () => {
  await pingFourTimes()
  client.pause()
  for (let count = 0; count < 4; count++) socket.ping()
  expect(socket.isOpen).toBe(true)
  socket.ping()
  expect(socket.isOpen).toBe(false)
})

test('a client that never completes a large message is disconnected, although it responds to pings', async () => {
  client.send(PART, { fin: false })
  await eventually(() => expect(isBudgetFree()).toBe(false))
  await pingFourTimes()
  socket.ping()
  expect(socket.isOpen).toBe(false)
})

test('a client stays connected for as long as its large message keeps arriving', async () => {
  for (let count = 1; count <= 8; count++) {
    client.send(Buffer.alloc(100_000), { fin: false })
    await eventually(() => expect(budget.usedBytes).toBeGreaterThanOrEqual(count * 100_000))
    socket.ping()
  }
  expect(socket.isOpen).toBe(true)
})

test('a client receives pongs while its message arrives slowly', async () => {
  let pongCount = 0
  client.on('pong', () => pongCount++)
  for (const count of [1, 2]) {
    client.send(Buffer.of(1), { fin: false })
    await eventually(() => expect(pongCount).toBe(count))
    clock.advance(500)
  }
})

test('no requests are read from a client that does not read its responses, until it does', async () => {
  client.pause()
  for (let id = 0; id < 1024 && !accepted.isPaused; id++) socket.send(response(id, 60_000))
  expect(accepted.isPaused).toBe(true)
  client.resume()
  await eventually(() => expect(accepted.isPaused).toBe(false), 60_000)
})

test('a small response overtakes the large ones that wait, and requests are still read meanwhile', async () => {
  client.pause()
  for (let id = 1; id <= 40; id++) socket.send(response(id, 8 * MIB))
  socket.send(response(99))
  expect([socket.isOpen, accepted.isPaused]).toEqual([true, false])
  expect(responses.bytes).toBeGreaterThan(320 * MIB)
  const sizes: number[] = []
  client.on('message', ({ length }: Buffer) => sizes.push(length))
  client.resume()
  await eventually(() => expect(sizes).toContain(15), 60_000)
  expect(sizes.indexOf(15)).toBeLessThan(4)
})

test('the large responses that a closed connection has not sent are reported, and free their bytes', async () => {
  socket.send(response(1, 100_000))
  await once(client, 'message')
  client.pause()
  for (const id of [2, 3, 4]) socket.send(response(id, 64 * MIB))
  accepted.terminate()
  await eventually(() => expect([unsent, responses.bytes]).toEqual([[2, 3, 4], 0]))
})

test('a response that is dropped while it waits frees its bytes, and is not confirmed', () => {
  const outcomes: unknown[] = []
  client.pause()
  socket.send(response(1, 8 * MIB))
  socket.send(response(2, 16 * MIB), (error) => void outcomes.push(error))
  expect(socket.isBacklogged).toBe(true)
  socket.drop(2)
  expect([unsent, outcomes, socket.isBacklogged]).toEqual([[2], [expect.any(Error)], false])
  expect(responses.bytes).toBeLessThan(9 * MIB)
})

test('an eviction reports the responses that were waiting', () => {
  client.pause()
  for (const id of [1, 2, 3]) socket.send(response(id, 8 * MIB))
  socket.evict('stalled')
  expect(unsent.slice(0, 2)).toEqual([2, 3])
})

test.each([
  { unreadMib: 17, isPaused: true, isOpen: true },
  { unreadMib: 257, isPaused: false, isOpen: false },
])(
  'the pongs for a client with $unreadMib MiB unread are bounded too',
  async ({ unreadMib, ...expected }) => {
    Object.defineProperty(accepted, 'bufferedAmount', { value: unreadMib * MIB })
    client.ping()
    await once(accepted, 'ping')
    expect({ isPaused: accepted.isPaused, isOpen: socket.isOpen }).toEqual(expected)
  },
)
