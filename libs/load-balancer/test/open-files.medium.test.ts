import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { connectionBudget } from '@sluice/service'
import { Operation } from './raw-connection.js'
import { RelayWorld } from './relay-world.js'

/** The budget with 128 open files. */
const MAX = 96
const POLL = { hold: true, wait_ms: 30_000 }

let world: RelayWorld
const sockets: Socket[] = []

beforeEach(async () => {
  connectionBudget().filesMax = () => 128
  world = await RelayWorld.start()
})
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await world.stop()
})

function open(request = ''): Socket {
  const socket = connect(world.port, '127.0.0.1').on('error', () => undefined)
  sockets.push(socket)
  socket.write(request)
  return socket
}

function requestText(path: string, body?: object, connection = 'keep-alive'): string {
  const json = body === undefined ? '' : JSON.stringify(body)
  const head = `host: localhost\r\nconnection: ${connection}\r\ncontent-type: application/json\r\ncontent-length: ${json.length}`
  return `${body === undefined ? 'GET' : 'POST'} ${path} HTTP/1.1\r\n${head}\r\n\r\n${json}`
}

const send = (path: string, body?: object): Promise<string> => text(open(requestText(path, body, 'close')))

test('unused connections are closed with an error, and a client gets in', async () => {
  const first = text(open())
  const leaked = Array.from({ length: 2 * MAX }, () => open().resume())
  expect(await first).toMatch(/^HTTP\/1\.1 503 [^]*"code":"OVERLOADED"[^]*"outcome":"no"/)
  await eventually(() => expect(leaked.filter(({ closed }) => !closed).length).toBeLessThanOrEqual(MAX))
  expect(await send('/producer/produce', {})).toMatch(/^HTTP\/1\.1 20/)
})

test('idle connections of the client library make room, but one with a long poll stays', async () => {
  const worker = await world.connect()
  const polled = worker.request(Operation.CONSUME, POLL)
  const [poll] = await world.received(1)
  const idle = await world.connect()
  for (let count = 0; count < 1.5 * MAX; count++) await eventually(() => world.connect())
  expect(await idle.closed).toBe(1013)
  poll!.release()
  expect(await polled).toMatchObject({ status: 200 })
})

test('when long polls have all connections, a further one is rejected, but publishes and health checks are served', async () => {
  // The last ones are rejected until the connections of the world's start count as idle.
  const poll = (): Socket => open(requestText('/consumer/consume', POLL)).once('data', poll)
  for (let count = 1; count <= MAX; count++) {
    poll()
    await world.received(count)
  }
  expect(await send('/consumer/consume', POLL)).toMatch(/^HTTP\/1\.1 503 [^]*limit of connections/)
  expect(await send('/producer/produce', {})).toMatch(/^HTTP\/1\.1 20/)
  expect(await send('/health/ready?publish=false')).toMatch(/^HTTP\/1\.1 200/)
})
